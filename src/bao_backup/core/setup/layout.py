"""Where the files of a production set-up are: on its host, and in its safe."""

SETUP_ACTION = "set up production"
UPDATE_ACTION = "update the safe"

#: The names of the Secrets.
LOGIN = "login"
RESTORE_LOGIN = "restore-login"
SERVER_CA = "server-ca"
STORE = "store"
STORE_PRUNE = "store-prune"
DRILL_IDENTITY = "drill-identity"

#: Paths below the document's folder, or below the safe.
SECRETS = "secrets"
SERVER_CA_FILE = f"{SECRETS}/{SERVER_CA}/ca.crt"
STORE_CA_FILE = f"{SECRETS}/{STORE}/caCert"

#: Paths below the document's folder.
DRILL_IDENTITY_FILE = f"{SECRETS}/{DRILL_IDENTITY}/identity.txt"
STORE_SCRIPT = "store-permissions.sh"
UNIT = "bao-backup.service"
CRONTAB = "crontab"
#: Written by the user, since it may hold a password.
PROXY_VARIABLES = "proxy.env"

#: Paths below the safe. Later releases must find these in a safe that has lain in a drawer for years.
SAFE_IDENTITY = "identity.txt"
SAFE_CLUSTER_ID = "cluster-id"
SAFE_DOCUMENT = "clusters.yaml"
SAFE_RESTORE_DOCUMENT = "restore.yaml"
SAFE_PAGE = "README.md"
#: Has a folder for each update, with the files that it replaced.
SAFE_REPLACED = "replaced"
