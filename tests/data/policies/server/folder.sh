# server: openbao/prod, for backup
# - Run this in the root namespace, with permission to write policies and roles. Where bao is not
#   installed, the commands use vault.
# - The policy default is not needed: this policy contains the needed parts of it, and tokens are
#   created without default. Anyone who can read a snapshot and has the unseal keys can read all
#   secrets.
# - A configured token is never revoked, so it needs no permission for that.

# 1. The policy.
cat > bao-backup.hcl <<'END'
# A snapshot of the whole cluster: read to back up, update to restore.
path "sys/storage/raft/snapshot" {
  capabilities = ["read"]
}

# Reads when the token expires, and whether it is still valid after a restore.
path "auth/token/lookup-self" {
  capabilities = ["read"]
}

# Renews a periodic token at each run, so that it does not expire.
path "auth/token/renew-self" {
  capabilities = ["update"]
}

# Reads the permissions of the token before anything begins.
path "sys/capabilities-self" {
  capabilities = ["update"]
}
END
command -v bao > /dev/null || bao() { vault "$@"; }
bao policy write bao-backup bao-backup.hcl

# 2. A token. Move the file into the run's Secret: on a machine, to secrets/token/. Each backup
#    renews it, so it expires only after 32 days without one.
umask 077
bao token create -orphan -no-default-policy -policy=bao-backup -period=768h -field=token > token
