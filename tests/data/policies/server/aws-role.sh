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
if ! bao read sys/auth/jwt-operator > /dev/null 2>&1; then
  bao auth enable -path=jwt-operator jwt
  bao write auth/jwt-operator/config \
    oidc_discovery_url=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC \
    bound_issuer=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC
fi

# 3. Create the role, restricted to tokens with this subject and audience.
bao write auth/jwt-operator/role/bao-backup role_type=jwt user_claim=sub \
  bound_audiences=openbao-internal \
  bound_subject=system:serviceaccount:openbao:prod-backup-serviceaccount token_policies=bao-backup \
  token_no_default_policy=true token_ttl=240m token_max_ttl=240m
