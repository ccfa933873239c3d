"""The passages of the safe's page that name its targets, and get access to their stores."""

from collections.abc import Collection, Sequence
from string import Template
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.core import shell
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.setup import layout
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import CREDENTIAL_NAMES


class Passage(Template):
    """A part of the safe's pages."""

    delimiter = "@"  # the commands are full of dollar signs


_STORE_LOGIN = Passage("""
Enter the host's keys for this store:

```sh
for name in @names; do read -rsp "$name: " "$name"; echo; export "$name"; done
```
""")
_GOOGLE_LOGIN = """
Enter the path of the key file for the host's service account:

```sh
read -erp "Key file: " GOOGLE_APPLICATION_CREDENTIALS; export GOOGLE_APPLICATION_CREDENTIALS
```
"""
_CLOUD_IDENTITY = Passage("""
The backup host used its machine's cloud identity. Use a machine with the same identity, or your own cloud
login with read and write permission on the store: @login.
""")
_OWN_LOGINS = {
    Provider.S3: "export `AWS_PROFILE`, or `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`",
    Provider.GCS: "run `gcloud auth application-default login`",
    Provider.AZURE: "run `az login`",
}
_LOST_TARGET = Passage("""
## A lost primary target

Paste only the first block of "Start here", and then the blocks of one secondary target below. Continue with
the section for your case, such as "A lost cluster". When the cluster is running, refill the primary target.
@secondaries
## Refill the primary target

1. @recreate
   To use another location, change `target` in the host's `clusters.yaml`, or in this folder's if the host is
   lost. Then update the safe after step 3.
2. If the host is lost, @{unset}follow "A lost host".
   Come back here before you start the service. Otherwise, run the host's `store-permissions.sh` again.
3. On the host, copy the backups back from a target that you trust, since they can become `latest`.
   On a new host, the command warns that the new drill key cannot decrypt them. This folder's key can.

```sh
@commands
```
""")
_SECONDARY = Passage("""
### From the target @name

Its backups are in `@url`.@mount

```sh
@variables
```
@login
Choose a backup as in "Start here". **Stop if the newest one is older than you expect.**

```sh
bao-backup list
BACKUP="latest"
```
""")
_MOUNT = " That folder must be mounted on this machine."
_NEW_BUCKET = "Create the bucket again under its old name, and the store's two users if they are gone, too."
_NEW_FOLDER = "Mount the disk of the primary target, and create its folder again."


class SiteTarget(NamedTuple):
    """One of a site's targets."""

    name: str
    target: Target
    #: The names of the store's credentials, without their values.
    credential_names: Collection[str]

    @property
    def has_ca(self) -> bool:
        """Whether the safe has a private CA for the store."""
        return layout.CA_KEY in self.credential_names

    @property
    def key_variables(self) -> list[str]:
        """The variables that the page sets for the store's credentials."""
        if "credentials.json" in self.credential_names:
            return ["GOOGLE_APPLICATION_CREDENTIALS"]
        # A credential's second spelling is its variable. The CA has none.
        return [variable for name in self.credential_names for variable in CREDENTIAL_NAMES[name][1:2]]


def list_targets(primary: SiteTarget, secondaries: Sequence[SiteTarget]) -> str:
    """Return a Markdown list of the targets. The full URL of a secondary one stands beside its blocks."""
    lines = [f"- Primary target: `{format_target_url(primary.target)}`"]
    for name, target, _ in secondaries:
        location = format_target_url(target).partition("?")[0]
        host = urlsplit(target.endpoint).netloc or target.account
        lines.append(f"- Secondary target {name}: `{location}`{host and f' at {host}'}")
    return "\n".join(lines)


def export_ca(store: SiteTarget) -> str:
    """Return the command that makes the shell trust the store's CA, besides the CAs that it has."""
    file = layout.store_ca_file(store.name)
    if store.target.provider is Provider.S3:
        return f'export AWS_CA_BUNDLE="$PWD/{file}"'
    # Not SSL_CERT_FILE: it replaces the shell's CAs, and `init` would write it into a new host's jobs.
    return f'export caCert="$(cat {file})"'


def store_login(store: SiteTarget) -> str:
    """Return the passage that gives the shell the store's credentials. It is empty for a folder."""
    if "credentials.json" in store.credential_names:
        return _GOOGLE_LOGIN
    if store.key_variables:
        return _STORE_LOGIN.substitute(names=" ".join(store.key_variables))
    login = _OWN_LOGINS.get(store.target.provider)
    return _CLOUD_IDENTITY.substitute(login=login) if login else ""


def lost_target_sections(primary: SiteTarget, secondaries: Sequence[SiteTarget], document: str) -> str:
    """Return the sections that recover from each secondary target, and refill the primary one."""
    # The reader may have tried another target in this shell.
    stale = dict.fromkeys(name for store in (primary, *secondaries) for name in store.key_variables)
    unset = [f"unset {' '.join(stale)}"] if stale else []
    copy = ("bao-backup", "copy", "--config", document, "--into", primary.name, "--target-name")
    return _LOST_TARGET.substitute(
        secondaries="".join(_secondary_section(store, unset) for store in secondaries),
        unset="".join(f"run `{command}`, and " for command in unset),
        recreate=_NEW_FOLDER if primary.target.path else _NEW_BUCKET,
        commands="\n".join(shell.join((*copy, store.name)) for store in secondaries),
    )


def _secondary_section(store: SiteTarget, unset: Sequence[str]) -> str:
    variables = [f'export BAO_BACKUP_CONFIG="$PWD/{layout.restore_document_name(store.name)}"', *unset]
    if store.has_ca:
        variables.append(export_ca(store))
    return _SECONDARY.substitute(
        name=store.name,
        url=format_target_url(store.target),
        mount=_MOUNT if store.target.path else "",
        variables="\n".join(variables),
        login=store_login(store),
    )
