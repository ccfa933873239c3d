"""The passages of the safe's pages that depend on the cluster's seal."""

import re

from bao_backup.core.setup.safe_stores import Passage, SiteTarget
from bao_backup.core.snapshot.contents import CLOUD_SEALS, UNKNOWN_SEAL
from bao_backup.core.storage.providers import Provider

_KEY_SERVICE_LOGIN = """
The seal's key is in a cloud, so the next commands need **your own cloud login**, with permission to decrypt
with that key. Do not grant that permission to the backups' identity, which could then read every secret.
"""
_UNKNOWN_SEAL_LOGIN = """
**The seal's type is unknown**, because these servers only report that they unseal themselves. The `seal`
block in their configuration names it. For a transit seal, set `SEAL=(--transit URL --transit-token FILE)`.

If the key is in a cloud, the next commands need **your own cloud login**, with permission to decrypt with
that key. Do not grant that permission to the backups' identity, which could then read every secret. If the
store's credentials are for the same cloud, or the store has a private CA, first read "A cloud's key service"
in the manual.
"""
_DOWNLOAD_FIRST = Passage("""
If your own cloud login cannot read the store, or the store has a private CA, download the backup now. First
set `BACKUP` to the ID of one from before the damage, by its time in `bao-backup list`. Below, set `SECRET`,
but skip `secrets history`, which reads the store, and do not change `BACKUP` again. Delete `backup.snap`
afterwards. If you do not know when the damage happened, see "A cloud's key service" in the manual.

```sh
bao-backup download "$BACKUP" backup.snap --identity "$IDENTITY" && BACKUP="backup.snap"
```
@switch_login""")
_UNSET_STORE_LOGIN = Passage("""
In either case, unset the store's variables, so that they are not used for the key service. Then log in to the
cloud. For another backup or another section, delete `backup.snap`, open a new terminal, and begin again with
"Start here".

```sh
unset @names
```
""")
_KEY_SERVICE_NOTE = """
The key service needs your own cloud login, as "A lost secret" in `README.md` describes. If that section says
to download the backup, download both backups first, and name their files instead of their IDs."""
_UNKNOWN_SEAL_NOTE = """
"A lost secret" in `README.md` says how to set `SEAL`, and which login the key service needs."""
_FOR_SHAMIR = {"open_keys": "--unseal-keys -", "unseal_keys": " --unseal-keys -", "root_keys": "unseal keys"}
_FOR_AUTOMATIC_SEAL = {"open_keys": '"${SEAL[@]}"', "unseal_keys": "", "root_keys": "recovery keys"}
#: The server does not report where its seal's key is.
_SEAL_OPTIONS = {"static": "--static-key FILE", "transit": "--transit URL --transit-token FILE"}
_KMS_OPTIONS = "--kms KEY"
#: The store in the same cloud as each seal's key service.
_STORES_OF_SEALS = {"awskms": Provider.S3, "gcpckms": Provider.GCS, "azurekeyvault": Provider.AZURE}
#: Azure's credentials that work only for storage. Key Vault's client ignores them.
_AZURE_STORAGE_KEYS = frozenset({"accountKey", "connectionString", "sasToken"})
#: What an update takes over from the former page. The pages of all releases have these forms.
_SEAL_LINE = re.compile(r"^[ \t]*(SEAL=\(([^)]*)\)[^\r\n]*)", re.MULTILINE)


def seal_passages(seal_type: str, store: SiteTarget) -> dict[str, str]:
    """Return the passages for this seal, by their placeholders."""
    options = _FOR_SHAMIR if seal_type == "shamir" else _FOR_AUTOMATIC_SEAL
    return options | _key_service_passages(seal_type, store)


def seal_variables(seal_type: str, filled_in: str | None) -> list[str]:
    """Return the line that sets SEAL, unless the seal needs none. `filled_in` is the user's own line."""
    if seal_type == "shamir":
        return []
    options = _SEAL_OPTIONS.get(seal_type, _KMS_OPTIONS)
    return [filled_in or f"SEAL=({options})  # for a lost secret, fill in the key of the servers' seal"]


def filled_in_seal(page: str) -> str | None:
    """Return the page's line that sets SEAL, unless it still has its placeholders."""
    match = _SEAL_LINE.search(page)
    return match[1] if match and match[2] not in (*_SEAL_OPTIONS.values(), _KMS_OPTIONS) else None


def _key_service_passages(seal_type: str, store: SiteTarget) -> dict[str, str]:
    """Return the passages on the login to a cloud's key service. They are empty for other seals."""
    if seal_type == UNKNOWN_SEAL:
        return {"key_service_login": _UNKNOWN_SEAL_LOGIN, "key_service_note": _UNKNOWN_SEAL_NOTE}
    if seal_type not in CLOUD_SEALS:
        return {"key_service_login": "", "key_service_note": ""}
    download = _download_first(store) if _shares_login(seal_type, store) else ""
    return {"key_service_login": _KEY_SERVICE_LOGIN + download, "key_service_note": _KEY_SERVICE_NOTE}


def _shares_login(seal_type: str, store: SiteTarget) -> bool:
    """Whether the key service's client would use the store's credentials, identity or CA."""
    if store.target.provider is not _STORES_OF_SEALS.get(seal_type):
        return False
    names = store.credential_names
    return "clientId" in names or _AZURE_STORAGE_KEYS.isdisjoint(names)


def _download_first(store: SiteTarget) -> str:
    """Return the steps that download the backup, and then unset the store's variables."""
    names = store.key_variables
    if store.has_ca and store.target.provider is Provider.S3:
        names.append("AWS_CA_BUNDLE")
    unset = _UNSET_STORE_LOGIN.substitute(names=" ".join(names)) if names else ""
    return _DOWNLOAD_FIRST.substitute(switch_login=unset)
