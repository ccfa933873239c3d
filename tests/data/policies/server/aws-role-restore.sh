# server: openbao/prod, for restore
# - Run this in the root namespace, with permission to write policies and roles. Where bao is not
#   installed, the commands use vault.
# - The policy default is not needed: this policy contains the needed parts of it, and tokens are
#   created without default. Anyone who can read a snapshot and has the unseal keys can read all
#   secrets.
# - The permission to read is for the safety backup, and to compare the server with the backup
#   afterwards. Without it, the outcome may stay unknown. Do not give this role to anybody
#   permanently: anyone who can restore can replace every policy of the server.
# - secrets restore needs other permissions, which its --help lists. To restore an auth method with
#   its restrictions, they include identity/entity-alias, identity/group-alias,
#   identity/mfa/login-enforcement and sys/quotas.
# - The document names no role for restores, so name this login in the OpenBaoRestore, or log in and
#   give the token to restore --token-file. restore --kubernetes needs a role: set
#   spec.restore.jwtAuthRole, and print this again.
# - A restore with force: true needs sys/storage/raft/snapshot-force, too (--force prints it).

# 1. The policy.
cat > bao-restore.hcl <<'END'
# A snapshot of the whole cluster: read to back up, update to restore.
path "sys/storage/raft/snapshot" {
  capabilities = ["read", "update"]
}

# Reads when the token expires, and whether it is still valid after a restore.
path "auth/token/lookup-self" {
  capabilities = ["read"]
}

# Writes a marker that only other data lacks: it shows whether a restore happened.
path "sys/wrapping/wrap" {
  capabilities = ["update"]
}

# Reads the number of nodes, to show what is overwritten.
path "sys/storage/raft/configuration" {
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
bao policy write bao-restore bao-restore.hcl

# 2. The auth method, unless it is enabled already.
if ! bao read sys/auth/jwt-operator > /dev/null 2>&1; then
  bao auth enable -path=jwt-operator jwt
  bao write auth/jwt-operator/config \
    oidc_discovery_url=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC \
    bound_issuer=https://oidc.eks.eu-central-1.amazonaws.com/id/ABC
fi

# 3. The role: only for tokens with this subject and this audience.
bao write auth/jwt-operator/role/bao-restore role_type=jwt user_claim=sub \
  bound_audiences=openbao-internal \
  bound_subject=system:serviceaccount:openbao:prod-restore-serviceaccount \
  token_policies=bao-restore token_no_default_policy=true token_ttl=240m token_max_ttl=240m
