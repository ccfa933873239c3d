"""Where the files of a production set-up are: on its host, and in its safe."""

from bao_backup.core.documents.secondary_targets import PRIMARY

SETUP_ACTION = "set up production"
UPDATE_ACTION = "update the safe"

#: The names of the Secrets.
LOGIN = "login"
RESTORE_LOGIN = "restore-login"
SERVER_CA = "server-ca"
STORE = "store"
STORE_PRUNE = "store-prune"
STORE_OFFSITE = "store-offsite"
DRILL_IDENTITY = "drill-identity"
#: The key of a private CA in a store's Secret.
CA_KEY = "caCert"

#: The name of the secondary target that `init` sets up.
OFFSITE = "offsite"

#: Paths below the document's folder, or below the safe.
SECRETS = "secrets"
SERVER_CA_FILE = f"{SECRETS}/{SERVER_CA}/ca.crt"
STORE_CA_FILE = f"{SECRETS}/{STORE}/{CA_KEY}"

#: Paths below the document's folder.
DRILL_IDENTITY_FILE = f"{SECRETS}/{DRILL_IDENTITY}/identity.txt"
STORE_SCRIPT = "store-permissions.sh"
OFFSITE_SCRIPT = "offsite-permissions.sh"
UNIT = "bao-backup.service"
CRONTAB = "crontab"
#: Written by the user, since it may hold a password.
PROXY_VARIABLES = "proxy.env"
#: Follows the document's name, for the record of its safe. No release reads such a file as a document.
RECORD_SUFFIX = ".safe-record"

#: Paths below the safe. Later releases must find these in a safe that has lain in a drawer for years.
SAFE_IDENTITY = "identity.txt"
SAFE_CLUSTER_ID = "cluster-id"
SAFE_DOCUMENT = "clusters.yaml"
SAFE_RESTORE_DOCUMENT = "restore.yaml"
SAFE_PAGE = "README.md"
SAFE_APPENDIX = "APPENDIX.md"
#: Has the date that the page shows.
SAFE_LAST_UPDATE = "last-update"
#: Has a file for each secondary target whose store has a private CA.
SAFE_TARGET_CAS = f"{SECRETS}/target-cas"
#: Has a folder for each update, with the files that it replaced.
SAFE_REPLACED = "replaced"


def restore_document_name(target: str) -> str:
    """Return the name of the safe's document for restores from this target."""
    return SAFE_RESTORE_DOCUMENT if target == PRIMARY else f"restore-{target}.yaml"


def store_ca_file(target: str) -> str:
    """Return the path below the safe of the private CA of this target's store."""
    return STORE_CA_FILE if target == PRIMARY else f"{SAFE_TARGET_CAS}/{target}.crt"
