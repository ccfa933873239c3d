# server: openbao/prod, for backup
# - Run this in the root namespace, with permission to write policies and roles. If bao is not
#   installed, the commands use vault.
# - The default policy is not needed: this policy includes the required parts of it, and tokens are
#   created without it. Anyone who can read a snapshot and has the unseal keys can read all secrets.

# 1. Save the policy.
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

  # Stop if another tool has a login of this name.
  if output=$(bao read auth/approle/role/bao-backup 2>&1); then
    token_policies=$(bao read -format=table -field=token_policies auth/approle/role/bao-backup)
    token_no_default_policy=$(bao read -format=table -field=token_no_default_policy auth/approle/role/bao-backup)
    case "$token_policies $token_no_default_policy" in
      '[bao-backup] true' | '[bao-backup default] true' | '[default bao-backup] true')
        : ;;
      *)
        printf 'error: %s\n' \
          'auth/approle/role/bao-backup grants other policies than this script does, so another tool may use it. Nothing was changed. Give the document'"'"'s login a new mountPath, then print and run this script again' >&2
        exit 1 ;;
    esac
  else
    case $output in
      *'No value found'*)
        : ;;
      *'Code: 403'*)
        printf 'warning: %s\n' \
          'auth/approle/role/bao-backup is written, but was not checked first: this token may not read it' >&2 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi

  # Write the policy.
  bao policy write bao-backup bao-backup.hcl

  # Enable the auth method, unless it is already enabled.
  (
    set -e
    if output=$({ bao read sys/auth/approle || bao read -format=table -field=approle/ sys/auth; } 2>&1); then
      :
    else
      bao auth enable -path=approle approle || { printf '%s\n' "$output" >&2; exit 1; }
    fi
  )

  # Create the role.
  bao write auth/approle/role/bao-backup token_policies=bao-backup token_no_default_policy=true \
    token_ttl=240m token_max_ttl=240m

  # Write the credentials to files. Earlier secret IDs stay valid. Store them in the run's Secret,
  # then delete the files.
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
)
