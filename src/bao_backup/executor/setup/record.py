"""Writes the host's record of its safe, and compares the host's files with that record."""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.documents import document_files
from bao_backup.adapters.new_file import create_atomically
from bao_backup.core import shell
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Code, Finding, build_finding
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.setup import layout
from bao_backup.core.setup.document import require_backup
from bao_backup.core.setup.record import RecoverySettings, SafeRecord, build_record, find_changes
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.executor.setup.documents import read_clusters
from bao_backup.executor.setup.identities import read_recipient
from bao_backup.host.paths import is_dir, may_exist
from bao_backup.user_input import read_text


def record_file(document: Path) -> Path:
    """Return the path of the record that belongs to a document."""
    return document.with_name(document.name + layout.RECORD_SUFFIX)


def write_record(safe: Path, document: Path) -> None:
    """Record beside the host's document what the finished safe has. Raises ConfigurationError."""
    record = build_record(_settings_of_safe(safe), read_recipient(safe / layout.SAFE_IDENTITY))
    with create_atomically(record_file(document), overwrite=True) as (out, _):
        os.fchmod(out.fileno(), 0o644)  # the service must read it, whatever root's umask
        out.write(msgspec.json.format(msgspec.json.encode(record)) + b"\n")


def find_outdated_safes(config: Path, secrets: str) -> dict[str, Finding]:
    """Return a finding for each cluster whose safe is not known to be current, by NAMESPACE/NAME.

    A cluster without a record has none. Raises ConfigurationError if a document cannot be read.
    """
    folder = config if is_dir(config) else config.parent
    records = folder.glob(f"*{layout.RECORD_SUFFIX}")
    orphans = [record for record in records if not may_exist(record.with_suffix(""))]
    findings: dict[str, Finding] = {}
    for file in document_files(config):
        findings |= _compare_file(file, orphans, secrets, datetime.now(UTC))
    return findings


def _compare_file(
    file: Path, orphans: Sequence[Path], secrets: str, now: datetime
) -> Iterator[tuple[str, Finding]]:
    """Compare the file with its record. A file that was renamed has its record among the `orphans`."""
    command = ("bao-backup", "init", "--production", "--update-safe", "--file", os.path.abspath(file))
    remedy = f"bring the safe to this host, log in as an administrator, and run: {shell.join(command)}"
    own = record_file(file)
    for path in [own] if may_exist(own) else orphans:
        clusters = {name: cluster for name, cluster in read_clusters(file).items() if cluster.spec.backup}
        try:
            record = _read_record(path)
        except ConfigurationError as error:
            if path == own and clusters:
                message = f"the safe may be outdated: {error.summary}"
                yield next(iter(clusters)), build_finding(Code.SAFE_OUTDATED, now, message, remedy=remedy)
            continue
        for name in _find_owners(record, clusters, may_be_renamed=path == own):
            if changes := find_changes(record, _settings_of_host(name, clusters[name], secrets)):
                message = f"the safe is outdated, so a recovery may fail; changed: {', '.join(changes)}"
                yield name, build_finding(Code.SAFE_OUTDATED, now, message, remedy=remedy, causes=changes)


def _read_record(file: Path) -> SafeRecord:
    try:
        return msgspec.json.decode(read_text(file, f"read {file}"), type=SafeRecord)
    except msgspec.DecodeError as error:
        raise ConfigurationError(f"read {file}", "the record is damaged or from a newer release") from error


def _find_owners(
    record: SafeRecord, clusters: Mapping[str, OpenBaoCluster], *, may_be_renamed: bool
) -> list[str]:
    """Return the cluster with the safe's name, or else those that encrypt to the safe's key."""
    named = list(filter(record.is_of, clusters))
    if named or not may_be_renamed:
        return named
    return [name for name in clusters if record.recipient in require_backup(clusters[name]).target.recipients]


def _settings_of_host(name: str, cluster: OpenBaoCluster, secrets: str) -> RecoverySettings:
    backup = require_backup(cluster)
    connection = settings_from_document(cluster, secrets).bao.connection
    targets = {target_name: backup.for_target(target_name).target for target_name in backup.target_names}
    store_cas = {
        target_name: _read_optional_ca(Path(secrets, target.credentials_secret, layout.CA_KEY))
        for target_name, target in targets.items()
    }
    return RecoverySettings(name, connection, _read_server_ca(connection), backup, targets, store_cas)


def _settings_of_safe(safe: Path) -> RecoverySettings:
    """Read the documents that a recovery uses. An earlier release left some settings out of them."""
    ((name, for_hosts),) = read_clusters(safe / layout.SAFE_DOCUMENT).items()
    secrets = str(safe / layout.SECRETS)
    targets, store_cas = {}, {}
    documents = {PRIMARY: for_hosts}  # a safe that was made by hand has no other
    for target_name in require_backup(for_hosts).target_names:
        file = safe / layout.restore_document_name(target_name)
        with suppress(ConfigurationError):  # the record then lacks that target, and an update writes the file
            for document in read_clusters(file).values():
                documents[target_name] = document
    for target_name, document in documents.items():
        targets[target_name] = require_backup(document).target
        store_cas[target_name] = _read_optional_ca(safe / layout.store_ca_file(target_name))
    connection = settings_from_document(documents[PRIMARY], secrets).bao.connection
    # The host's document may also have a load balancer, which a restore does without.
    addresses = connection.addresses + settings_from_document(for_hosts, secrets).bao.connection.addresses
    return RecoverySettings(
        cluster=name,
        connection=replace(connection, addresses=addresses),
        server_ca=_read_server_ca(connection),
        backup=require_backup(documents[PRIMARY]),
        targets=targets,
        store_cas=store_cas,
    )


def _read_server_ca(connection: ConnectionSpec) -> str | None:
    return _read_optional_ca(Path(connection.ca_file)) if connection.ca_file else None


def _read_optional_ca(file: Path) -> str:
    """Return the file's certificates, or none. A connection that needs an unreadable CA reports that."""
    with suppress(ConfigurationError):
        return read_ca(file)
    return ""
