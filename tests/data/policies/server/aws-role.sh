# server: openbao/prod, for backup
# - Run this in the root namespace, with permission to write policies and roles. Where bao is not
#   installed, the commands use vault.
# - The policy default is not needed: this policy contains the needed parts of it, and tokens are
#   created without default. Anyone who can read a snapshot and has the unseal keys can read all
#   secrets.

# 1. The policy.
cat > bao-backup.hcl <<'END'
# A snapshot of the whole cluster: read to back up, update to restore.
path "sys/storage/raft/snapshot" {
  capabilities = ["read"]
}

# Revokes the token at the end.
path "auth/token/revoke-self" {
  capabilities = ["update"]
}

# Reads the permissions of the token before anything begins.
path "sys/capabilities-self" {
  capabilities = ["update"]
}
END
command -v bao > /dev/null || bao() { vault "$@"; }
bao policy write bao-backup bao-backup.hcl

# 2. The auth method, unless it is enabled already.
if ! bao read sys/auth/jwt-operator > /dev/null 2>&1; then
  bao auth enable -path=jwt-operator jwt
  bao write auth/jwt-operator/config \
    oidc_discovery_url=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC \
    bound_issuer=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC
fi

# 3. The role: only for tokens with this subject and this audience.
bao write auth/jwt-operator/role/bao-backup role_type=jwt user_claim=sub \
  bound_audiences=openbao-internal \
  bound_subject=system:serviceaccount:openbao:prod-backup-serviceaccount token_policies=bao-backup \
  token_no_default_policy=true token_ttl=240m token_max_ttl=240m
