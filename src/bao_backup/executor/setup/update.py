"""Plans the update of a safe from the host's files, and carries it out.

Each file is copied into a dated folder before it is replaced or removed, and is replaced atomically. So a
kill leaves a whole safe, and the same command continues.
"""

import dataclasses
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from itertools import count
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.documents import read_documents
from bao_backup.adapters.keys.identities import read_identities
from bao_backup.adapters.new_file import NewFiles, read_existing, remove_file
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup import layout
from bao_backup.core.setup.addresses import missing_from
from bao_backup.core.setup.differences import describe_differences, further_secrets
from bao_backup.core.setup.document import Fields, backup_spec
from bao_backup.core.setup.layout import UPDATE_ACTION
from bao_backup.core.setup.logins import AppRole, define_role
from bao_backup.core.setup.safe_page import role_prefix_of
from bao_backup.core.setup.safe_seals import filled_in_seal
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.executor.setup.cluster import (
    Cluster,
    LoginState,
    ServerChange,
    issue_login,
    plan_roles,
    try_restore_login,
)
from bao_backup.executor.setup.host_files import HostFiles
from bao_backup.executor.setup.identities import read_recipient
from bao_backup.executor.setup.safe import check_cluster_of_backups, check_cluster_of_safe
from bao_backup.executor.setup.safe_content import RECEIVERS, SafeSource, read_last_update, safe_content
from bao_backup.executor.setup.store import find_backups
from bao_backup.flows.transfer.age import can_decrypt
from bao_backup.host.paths import exists, list_visible_files
from bao_backup.user_input import read_text

_LOGIN = f"{layout.SECRETS}/{layout.RESTORE_LOGIN}"


@dataclass(frozen=True)
class Update:
    """All that `apply_update` will do. Files are named by their paths below the safe."""

    safe: Path
    cluster: Cluster
    #: The new text of each file that differs.
    written: Mapping[str, str] = field(repr=False)
    #: The files that the host no longer has, and those of a login that does not work.
    removed: Sequence[str]
    #: The fields that differ, for each document.
    differences: Mapping[str, Sequence[str]]
    server_changes: Sequence[ServerChange]
    #: The role for restores, if the safe needs a new login of it.
    new_login: AppRole | None
    #: The document's servers, if the safe names none of them.
    other_addresses: tuple[str, ...]
    #: The Secrets and files that the document needs and the safe lacks.
    lacking: Sequence[str]

    @property
    def renews_login(self) -> bool:
        """Whether the server changes, so that earlier backups lack the safe's login."""
        return bool(self.server_changes or self.new_login)

    @property
    def is_empty(self) -> bool:
        """Whether the safe is up to date."""
        return not (self.written or self.removed or self.renews_login)


def read_own_recipient(safe: Path, host: HostFiles) -> str:
    """Return the safe's first key. Raises ConfigurationError unless the host encrypts to it."""
    if not exists(safe / layout.SAFE_IDENTITY):
        why = f"{safe} has no {layout.SAFE_IDENTITY}"
        raise ConfigurationError(UPDATE_ACTION, why, hint="give --safe the folder of this set-up's safe")
    recipient = read_recipient(safe / layout.SAFE_IDENTITY)
    if not host.target.recipients:
        why = f"the target in {host.file} has no encryption, and a safe only serves encrypted backups"
        hint = f"copy spec.backup.target.encryption.recipients back from the safe's {layout.SAFE_DOCUMENT}"
        raise ConfigurationError(UPDATE_ACTION, why, hint=hint)
    if recipient not in host.target.recipients:
        why = f"the first key of its {layout.SAFE_IDENTITY}, {recipient}, is no recipient of {host.file}"
        hint = (
            "check that --safe and --file belong together; to replace the identity, put the new key first in"
            " that file, keep the old ones below it, and add the new public key to the document's recipients"
        )
        raise ConfigurationError(UPDATE_ACTION, why, hint=hint)
    _check_keeps_former_key(safe)
    return recipient


def plan_update(
    safe: Path, host: HostFiles, cluster: Cluster, role_prefix: str | None, now: datetime
) -> Update:
    """Build the plan, and change nothing. Raises ConfigurationError for whatever is in its way."""
    source = _build_source(safe, host, cluster, role_prefix)
    cluster_id = cluster.leader.cluster_id
    identified = {}
    if not check_cluster_of_safe(safe, cluster_id):
        prefix = cluster_prefix(host.target.path_prefix, *host.name.split("/"))
        check_cluster_of_backups(
            find_backups(host.target, prefix, host.credentials[PRIMARY]), cluster_id, is_used=True
        )
        identified[layout.SAFE_CLUSTER_ID] = f"{cluster_id}\n"
    files = identified | safe_content(source, read_last_update(safe, now), now)
    documents = source.restore_documents(now) | {layout.SAFE_DOCUMENT: host.content}
    for_restores = parse_cluster(documents[layout.SAFE_RESTORE_DOCUMENT], strict=True)
    role = define_role(for_restores, Purpose.RESTORE, source.role_prefix)
    server_changes, new_login = _plan_login(safe, cluster, role)
    derived = _derived_files(safe) + (_files_in(safe, _LOGIN) if new_login else [])
    former = {name: _read_former(safe / name) for name in documents}
    update = Update(
        safe=safe,
        cluster=cluster,
        written=_differing(safe, files),
        removed=[name for name in derived if name not in files and exists(safe / name)],
        differences={
            name: list(describe_differences(former[name], new))
            for name, new in documents.items()
            if former[name]
        },
        server_changes=server_changes,
        new_login=new_login,
        other_addresses=_unknown_servers(host, list(former.values())),
        lacking=list(_lacking(safe, host)),
    )
    if update.is_empty:  # a new date alone would outdate every other copy of the safe
        return update
    dated = identified | safe_content(source, f"{now:%Y-%m-%d}", now)
    return dataclasses.replace(update, written=_differing(safe, dated))


def _build_source(safe: Path, host: HostFiles, cluster: Cluster, role_prefix: str | None) -> SafeSource:
    recipient = read_own_recipient(safe, host)
    page = _read_page(safe)
    backup = backup_spec(host.content)
    credentials = {
        name: _usual_credentials(safe, name, backup.for_target(name).target)
        for name in backup.target_names
        if name not in host.credentials
    }
    return SafeSource(
        name=host.name,
        cluster=cluster,
        connection=replace(
            host.own_connection, addresses=cluster.connection.addresses, ca_file=host.connection.ca_file
        ),
        file=host.file,
        document=host.content,
        text=host.text,
        credentials={**host.credentials, **credentials},
        receivers=host.receivers,
        recipient=recipient,
        role_prefix=role_prefix or role_prefix_of(page),
        seal=filled_in_seal(page),
    )


def _usual_credentials(safe: Path, name: str, target: Target) -> dict[str, str]:
    """Stand in for a Secret that the host lacks: the names of the usual keys, and the safe's own CA."""
    credentials = dict.fromkeys(target.provider.facts.prompted_credentials, "")
    if exists(ca_file := safe / layout.store_ca_file(name)):
        credentials[layout.CA_KEY] = read_ca(ca_file)
    return credentials


def _differing(safe: Path, files: Mapping[str, str]) -> dict[str, str]:
    return {name: text for name, text in files.items() if read_existing(safe / name) != text.encode()}


def _derived_files(safe: Path) -> list[str]:
    """Return the safe's files that follow the host's, and that an update removes with them."""
    derived = [layout.SERVER_CA_FILE, layout.STORE_CA_FILE, *_files_in(safe, RECEIVERS)]
    with suppress(ConfigurationError):  # the update replaces an invalid document
        for name in backup_spec(_read_former(safe / layout.SAFE_DOCUMENT)).target_names[1:]:
            derived += layout.restore_document_name(name), layout.store_ca_file(name)
    return derived


def apply_update(update: Update, now: datetime) -> Path | None:
    """Carry out the plan. Returns the folder with the former files, if there were any."""
    safe = update.safe
    if not os.access(safe, os.W_OK):
        hint = "copy it to a writable folder, and update that copy"
        raise ConfigurationError(UPDATE_ACTION, f"{safe} is read-only", hint=hint)
    stamp = f"{now:%Y-%m-%dT%H-%M-%SZ}"
    folders = (safe / layout.SAFE_REPLACED / f"{stamp}-{number}" for number in count(1))
    folder = next(free for free in folders if not exists(free, follow_symlinks=False))
    copies = NewFiles()
    for name in (*update.written, *update.removed):
        if (content := read_existing(safe / name)) is not None:
            copies.add_or_replace(folder / name, content)
    copies.write()
    files = NewFiles()
    for name, text in update.written.items():
        files.add_or_replace(safe / name, text.encode())
    files.write()
    for name in update.removed:
        remove_file(safe / name)
    for change in update.server_changes:
        update.cluster.administration.write(change.path, change.body)
    if update.new_login:
        issue_login(update.cluster, update.new_login, safe / _LOGIN)
    return folder if copies.paths else None


def _plan_login(safe: Path, cluster: Cluster, role: AppRole) -> tuple[list[ServerChange], AppRole | None]:
    """Return the writes that the server needs, and the role if the safe needs a new login of it."""
    login = try_restore_login(cluster, safe / _LOGIN)
    if login is LoginState.MAY_RESTORE:
        return [], None
    changes = plan_roles(cluster.administration, [role])
    lacks_only_policy = [change.path for change in changes] == [role.policy_path]
    return changes, None if login is LoginState.MAY_NOT_RESTORE and lacks_only_policy else role


def _read_page(safe: Path) -> str:
    file = safe / layout.SAFE_PAGE
    return read_text(file, f"read {file}") if exists(file) else ""


def _read_former(file: Path) -> Fields:
    """Return one of the safe's documents. It is empty if it is missing or invalid: the update replaces it."""
    with suppress(ConfigurationError):
        for document in read_documents(file)[:1]:
            parse_cluster(document.content, strict=False)
            return document.content
    return {}


def _files_in(safe: Path, folder: str) -> list[str]:
    return [f"{folder}/{file.name}" for file in list_visible_files(safe / folder)]


def _unknown_servers(host: HostFiles, former: Sequence[Fields]) -> tuple[str, ...]:
    """A copy has production's cluster ID, so only its addresses give it away."""
    connections = (content.get("spec", {}).get("connection", {}) for content in former)
    known = [address for connection in connections for address in connection.get("addresses", ())]
    addresses = host.connection.addresses
    return addresses if missing_from(known, addresses) == addresses else ()


def _lacking(safe: Path, host: HostFiles) -> Iterator[str]:
    for name in further_secrets(host.content):
        # A new host asks for the offsite keys, as for the primary store's.
        if name != layout.STORE_OFFSITE and not exists(safe / layout.SECRETS / name):
            yield f"the Secret {name}"
    for file in filter(None, (host.own_connection.client_cert_file, host.own_connection.client_key_file)):
        if not exists(safe / layout.SECRETS / os.path.basename(file)):
            yield file


def _check_keeps_former_key(safe: Path) -> None:
    """Refuse an overwritten identity. After the update, nothing would show which key the safe has lost."""
    for_restores = _read_former(safe / layout.SAFE_RESTORE_DOCUMENT)
    target = for_restores.get("spec", {}).get("backup", {}).get("target", {})
    recipients = target.get("encryption", {}).get("recipients")
    if recipients and not can_decrypt(read_identities([safe / layout.SAFE_IDENTITY]), recipients):
        why = (
            f"its {layout.SAFE_IDENTITY} no longer has the key of {recipients[0]}, which earlier backups need"
        )
        hint = (
            "add that key below the new one, from another copy of the safe; if every copy is lost,"
            f" move {layout.SAFE_RESTORE_DOCUMENT} out of the safe, and keep the host's drill identity"
        )
        raise ConfigurationError(UPDATE_ACTION, why, hint=hint)
