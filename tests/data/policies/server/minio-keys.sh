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
  if output=$({ bao read sys/auth/userpass || bao read -format=table -field=userpass/ sys/auth; } 2>&1); then
    :
  else
    bao auth enable -path=userpass userpass || { printf '%s\n' "$output" >&2; exit 1; }
  fi
)

# 3. Create the user with a random password. Store both files in the run's Secret, then delete the
#    files.
(
  set -e
  if output=$(bao read auth/userpass/users/bao-backup 2>&1); then
    bao write auth/userpass/users/bao-backup token_policies=bao-backup token_no_default_policy=true \
      token_ttl=240m token_max_ttl=240m
    printf 'warning: %s\n' \
      'the user bao-backup exists, and keeps its password. If that is lost, first run: bao delete auth/userpass/users/bao-backup' >&2
  else
    case $output in
      *'No value found'*)
        umask 077
        printf %s bao-backup > username
        head -c 32 /dev/urandom | base64 | tr -d '\n' > password
        bao write auth/userpass/users/bao-backup password=@password token_policies=bao-backup \
          token_no_default_policy=true token_ttl=240m token_max_ttl=240m ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)
