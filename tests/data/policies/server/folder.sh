# server: openbao/prod, for backup
# - Run this in the root namespace, with permission to write policies and roles. If bao is not
#   installed, the commands use vault.
# - The default policy is not needed: this policy includes the required parts of it, and tokens are
#   created without it. Anyone who can read a snapshot and has the unseal keys can read all secrets.
# - A configured token is never revoked, so it needs no revoke permission.

# 1. Write the policy.
cat > bao-backup.hcl <<'END'
# Snapshots of the whole cluster: read is for backups, update is for restores.
path "sys/storage/raft/snapshot" {
  capabilities = ["read"]
}

# Reads when the token expires, and whether it is still valid after a restore.
path "auth/token/lookup-self" {
  capabilities = ["read"]
}

# Renews a periodic token on each run, so that it does not expire.
path "auth/token/renew-self" {
  capabilities = ["update"]
}

# Checks the token's permissions before starting.
path "sys/capabilities-self" {
  capabilities = ["update"]
}
END
command -v bao > /dev/null || bao() { vault "$@"; }
bao policy write bao-backup bao-backup.hcl

# 2. Create a token. Move the file into the run's Secret, which on a machine is the folder
#    secrets/token/. Each backup renews the token, so it expires only after 32 days without a
#    backup, or after the server's max_lease_ttl if that is shorter. Earlier tokens stay valid.
umask 077
(
  set -e
  output=$(bao token create -orphan -no-default-policy -policy=bao-backup -period=768h -format=table \
    -field=token)
  printf %s "$output" > token
)
