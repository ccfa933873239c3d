# server: openbao/prod, for backup
# - Run this in the root namespace, with permission to write policies and roles. If bao is not
#   installed, the commands use vault.
# - The default policy is not needed: this policy includes the required parts of it, and tokens are
#   created without it. Anyone who can read a snapshot and has the unseal keys can read all secrets.

# 1. Write the policy.
cat > bao-backup.hcl <<'END'
# Snapshots of the whole cluster: read is for backups, update is for restores.
path "sys/storage/raft/snapshot" {
  capabilities = ["read"]
}

# Revokes the token when the run ends.
path "auth/token/revoke-self" {
  capabilities = ["update"]
}

# Checks the token's permissions before starting.
path "sys/capabilities-self" {
  capabilities = ["update"]
}
END
command -v bao > /dev/null || bao() { vault "$@"; }
bao policy write bao-backup bao-backup.hcl

# 2. Enable the auth method, unless it is already enabled.
(
  set -e
  if output=$({ bao read sys/auth/approle || bao read -format=table -field=approle/ sys/auth; } 2>&1); then
    :
  else
    bao auth enable -path=approle approle || { printf '%s\n' "$output" >&2; exit 1; }
  fi
)

# 3. Create the role.
bao write auth/approle/role/bao-backup token_policies=bao-backup token_no_default_policy=true \
  token_ttl=240m token_max_ttl=240m

# 4. Write the credentials to files. Earlier secret IDs stay valid. Store them in the run's Secret,
#    then delete the files.
umask 077
(
  set -e
  output=$(bao read -format=table -field=role_id auth/approle/role/bao-backup/role-id)
  printf %s "$output" > role_id
)
(
  set -e
  output=$(bao write -f -format=table -field=secret_id auth/approle/role/bao-backup/secret-id)
  printf %s "$output" > secret_id
)
