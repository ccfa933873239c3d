# server: openbao/prod, for backup
# - Run this in the root namespace, with permission to write policies and roles. If bao is not
#   installed, the commands use vault.
# - The default policy is not needed: this policy includes the required parts of it, and tokens are
#   created without it. Anyone who can read a snapshot and has the unseal keys can read all secrets.
# - A configured token is never revoked, so it needs no revoke permission.

# 1. Save the policy.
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

# 2. Set up the server. The parentheses make the first failure skip the rest.
command -v bao > /dev/null || bao() { vault "$@"; }
(
  set -e

  # Stop if another tool has a policy of this name.
  rules() {
    printf '%s\n' "$1" | sed 's/#.*//' | tr -d '[:space:]' | tr '}' '\n'
  }
  if output=$(bao read sys/policies/acl/bao-backup 2>&1); then
    found=$(bao read -format=table -field=policy sys/policies/acl/bao-backup)
    ours=$(cat bao-backup.hcl)
    case "$found" in
      *sys/capabilities-self*)
        ours="$ours $(printf %s 'path"auth/token/revoke-self"{capabilities=["update"]}' \
          'path"auth/token/lookup-self"{capabilities=["read"]}' \
          'path"auth/token/renew-self"{capabilities=["update"]}')" ;;
      *)
        : ;;
    esac
    if rules "$found" | grep -vxF "$(rules "$ours")" > /dev/null; then
      printf 'error: %s\n' \
        'the policy bao-backup has rules that this script would remove, so another tool may use it. Nothing was changed. Copy the policy to a new name, and give that to its users. Then, before you run this script again, run: bao policy delete bao-backup' >&2
      exit 1
    fi
  else
    case $output in
      *'No value found'*)
        : ;;
      *'Code: 403'*)
        printf 'warning: %s\n' \
          'sys/policies/acl/bao-backup is written, but was not checked first: this token may not read it' >&2 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi

  # Write the policy.
  bao policy write bao-backup bao-backup.hcl

  # Create a token. Move the file into the run's Secret, which on a machine is the folder
  # secrets/token/. Each backup renews the token, so it expires only after 32 days without a backup,
  # or after the server's max_lease_ttl if that is shorter. Earlier tokens stay valid.
  umask 077
  (
    set -e
    output=$(bao token create -orphan -no-default-policy -policy=bao-backup -period=768h -format=table \
      -field=token)
    printf %s "$output" > token
  )
)
