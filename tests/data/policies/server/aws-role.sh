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

  # Write the policy.
  bao policy write bao-backup bao-backup.hcl

  # Enable the auth method, unless it is already enabled. Configure it, unless it has a configuration,
  # which other logins may use.
  (
    set -e
    configure() {
      bao write auth/jwt-operator/config \
        oidc_discovery_url=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC \
        bound_issuer=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC
    }
    if output=$({ bao read sys/auth/jwt-operator || bao read -format=table -field=jwt-operator/ sys/auth; } 2>&1); then
      if output=$(bao read auth/jwt-operator/config 2>&1); then
        found=$(bao read -format=table -field=oidc_discovery_url auth/jwt-operator/config)
        [ "$found" = https://oidc.eks.eu-central-1.amazonaws.com/id/ABC ] || printf 'warning: %s\n' \
          'auth/jwt-operator/config does not have oidc_discovery_url=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC, and was left as it is. If the runs cannot log in, correct it' >&2
        found=$(bao read -format=table -field=bound_issuer auth/jwt-operator/config)
        [ "$found" = https://oidc.eks.eu-central-1.amazonaws.com/id/ABC ] || printf 'warning: %s\n' \
          'auth/jwt-operator/config does not have bound_issuer=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC, and was left as it is. If the runs cannot log in, correct it' >&2
      else
        case $output in
          *'No value found'*)
            configure ;;
          *'Code: 403'*)
            printf 'warning: %s\n' \
              'this token may not read auth/jwt-operator/config, so it was not checked. Logins fail if it is empty' >&2 ;;
          *) printf '%s\n' "$output" >&2; exit 1 ;;
        esac
      fi
    else
      bao auth enable -path=jwt-operator jwt || { printf '%s\n' "$output" >&2; exit 1; }
      configure
    fi
  )

  # Create the role, restricted to tokens with this subject and audience.
  (
    set -e
    write_role() {
      bao write auth/jwt-operator/role/bao-backup role_type=jwt user_claim=sub \
        bound_audiences=openbao-internal \
        bound_subject=system:serviceaccount:openbao:prod-backup-serviceaccount token_policies=bao-backup \
        token_no_default_policy=true token_ttl=240m token_max_ttl=240m
    }
    if output=$(bao read auth/jwt-operator/role/bao-backup 2>&1); then
      policies=$(bao read -format=table -field=token_policies auth/jwt-operator/role/bao-backup)
      case $policies in
        '[bao-backup]' | '[bao-backup default]' | '[default bao-backup]')
          write_role ;;
        *)
          printf 'warning: %s\n' \
            'the role auth/jwt-operator/role/bao-backup was left as it is: bao-backup is not its only policy, so another tool may use it. If runs cannot log in or take a snapshot, put a new role name into the document, then print and run this script again' >&2 ;;
      esac
    else
      case $output in
        *'No value found'*)
          write_role ;;
        *'Code: 403'*)
          write_role
          printf 'warning: %s\n' \
            'the role auth/jwt-operator/role/bao-backup was written, but not checked first: this token may not read it' >&2 ;;
        *) printf '%s\n' "$output" >&2; exit 1 ;;
      esac
    fi
  )
)
