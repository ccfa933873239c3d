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

# 2. Enable the auth method, unless it is already enabled. Configure it, unless it has a
#    configuration, which other logins may use.
(
  set -e
  configure() {
    bao write auth/kubernetes/config kubernetes_host=https://kubernetes.default.svc
  }
  if output=$({ bao read sys/auth/kubernetes || bao read -format=table -field=kubernetes/ sys/auth; } 2>&1); then
    if output=$(bao read auth/kubernetes/config 2>&1); then
      found=$(bao read -format=table -field=kubernetes_host auth/kubernetes/config)
      [ "$found" = https://kubernetes.default.svc ] || printf 'warning: %s\n' \
        'auth/kubernetes/config does not have kubernetes_host=https://kubernetes.default.svc, and was left as it is. If the runs cannot log in, correct it' >&2
    else
      case $output in
        *'No value found'*)
          configure ;;
        *'Code: 403'*)
          printf 'warning: %s\n' \
            'this token may not read auth/kubernetes/config, so it was not checked. Logins fail if it is empty' >&2 ;;
        *) printf '%s\n' "$output" >&2; exit 1 ;;
      esac
    fi
  else
    bao auth enable -path=kubernetes kubernetes || { printf '%s\n' "$output" >&2; exit 1; }
    configure
  fi
)

# 3. Create the role, restricted to this ServiceAccount. The server validates each token with the
#    API server, so its own ServiceAccount needs the system:auth-delegator ClusterRole. A server
#    outside Kubernetes needs kubernetes_ca_cert and token_reviewer_jwt in its config.
(
  set -e
  write_role() {
    bao write auth/kubernetes/role/r audience=openbao-internal \
      bound_service_account_names=prod-backup-serviceaccount bound_service_account_namespaces=openbao \
      token_policies=bao-backup token_no_default_policy=true token_ttl=240m token_max_ttl=240m
  }
  if output=$(bao read auth/kubernetes/role/r 2>&1); then
    policies=$(bao read -format=table -field=token_policies auth/kubernetes/role/r)
    case $policies in
      '[bao-backup]' | '[bao-backup default]' | '[default bao-backup]')
        write_role ;;
      *)
        printf 'warning: %s\n' \
          'the role auth/kubernetes/role/r was left as it is: bao-backup is not its only policy, so another tool may use it. If runs cannot log in or take a snapshot, put a new role name into the document, then print and run this script again' >&2 ;;
    esac
  else
    case $output in
      *'No value found'*)
        write_role ;;
      *'Code: 403'*)
        write_role
        printf 'warning: %s\n' \
          'the role auth/kubernetes/role/r was written, but not checked first: this token may not read it' >&2 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)
