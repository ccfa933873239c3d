# server: openbao/prod, for restore
# - Run this in the root namespace, with permission to write policies and roles. If bao is not
#   installed, the commands use vault.
# - The default policy is not needed: this policy includes the required parts of it, and tokens are
#   created without it. Anyone who can read a snapshot and has the unseal keys can read all secrets.
# - The read permission is for the safety backup, and for comparing the server with the backup
#   afterwards. Without it, the outcome may remain unknown. Never bind this role to the identity of
#   the backups: anyone who can restore can replace every policy on the server.
# - secrets restore needs different permissions, which its --help lists. To restore an auth method
#   with its restrictions, they include identity/entity-alias, identity/group-alias,
#   identity/mfa/login-enforcement and sys/quotas.
# - The document has no role for restores, so configure this login in the OpenBaoRestore, or log in
#   and pass the token to restore --token-file. restore --kubernetes requires a role: set
#   spec.restore.kubernetesAuth or spec.restore.jwtAuthRole, and print this policy again.
# - A restore with force: true also needs sys/storage/raft/snapshot-force (use --force to include
#   it).

# 1. Save the policy.
cat > bao-restore.hcl <<'END'
# Snapshots of the whole cluster: read is for backups, update is for restores.
path "sys/storage/raft/snapshot" {
  capabilities = ["read", "update"]
}

# Reads when the token expires, and whether it is still valid after a restore.
path "auth/token/lookup-self" {
  capabilities = ["read"]
}

# Writes a marker that a restore erases, to detect whether the restore happened.
path "sys/wrapping/wrap" {
  capabilities = ["update"]
}

# Reads the number of nodes, to show what will be overwritten.
path "sys/storage/raft/configuration" {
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
  if output=$(bao read sys/policies/acl/bao-restore 2>&1); then
    found=$(bao read -format=table -field=policy sys/policies/acl/bao-restore)
    ours=$(cat bao-restore.hcl)
    case "$found" in
      *sys/capabilities-self*)
        ours="$ours $(printf %s 'path"auth/token/revoke-self"{capabilities=["update"]}' \
          'path"sys/storage/raft/snapshot-force"{capabilities=["update"]}')" ;;
      *)
        : ;;
    esac
    if rules "$found" | grep -vxF "$(rules "$ours")" > /dev/null; then
      printf 'error: %s\n' \
        'the policy bao-restore has rules that this script would remove, so another tool may use it. Nothing was changed. Copy the policy to a new name, and give that to its users. Then, before you run this script again, run: bao policy delete bao-restore' >&2
      exit 1
    fi
  else
    case $output in
      *'No value found'*)
        : ;;
      *'Code: 403'*)
        printf 'warning: %s\n' \
          'sys/policies/acl/bao-restore is written, but was not checked first: this token may not read it' >&2 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi

  # Write the policy.
  bao policy write bao-restore bao-restore.hcl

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
  bao write auth/jwt-operator/role/bao-restore role_type=jwt user_claim=sub \
    bound_audiences=openbao-internal \
    bound_subject=system:serviceaccount:openbao:prod-restore-serviceaccount \
    token_policies=bao-restore token_no_default_policy=true token_ttl=240m token_max_ttl=240m
)
