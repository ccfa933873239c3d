"""Who is measured: ours, and the peers that do a part of the same with common tools."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace
from tests.harness.openbao.cluster import RaftCluster

from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.restore.settings import to_environment as restore_environment
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.environment import to_environment
from bao_backup.core.run.settings import RunSettings
from bench.places import Bucket, Place

PROGRAM = Path(sys.executable).with_name("bao-backup")
#: The cluster of all backups, as commands are told of it.
CLUSTER = "bench/vault"


@dataclass(frozen=True)
class Source:
    """A server that sends a snapshot, and how to get in."""

    url: str
    ca_file: Path
    auth: Auth

    def bao(self) -> ServerAccess:
        """As ours is told of it."""
        return ServerAccess(
            connection=ConnectionSpec(addresses=(self.url,), ca_file=str(self.ca_file)), auth=self.auth
        )


@dataclass(frozen=True)
class Contender:
    """A pipeline of programs, and the environment that configures them."""

    commands: tuple[tuple[str | Path, ...], ...]
    variables: Mapping[str, str]


def ours(
    source: Source,
    place: Place,
    key: str,
    retention: RetentionPolicy | None = None,
    recipients: tuple[str, ...] = (),
) -> Contender:
    """`bao-backup backup` as it is: login, proof in flight, upload, check, receipt, revocation."""
    settings = RunSettings(
        namespace="bench",
        name="vault",
        key=key,
        bao=source.bao(),
        target=place.target().encrypting_to(recipients),
        retention=retention,
    )
    return Contender(((PROGRAM, "backup"),), {**to_environment(settings), **place.credentials})


def ours_on(place: Place, command: str, *words: str | Path, prefix: str = "") -> Contender:
    """A command of ours that works on a target by its URL, and needs no document."""
    url = format_target_url(replace(place.target(), path_prefix=prefix))
    order = (PROGRAM, command, "--target", url, "--cluster", CLUSTER, *words)
    return Contender((order,), place.credentials)


def ours_restoring(source: Source, wanted: BackupChoice, place: Place) -> Contender:
    """`bao-backup restore` as a Job runs it, without a safety backup."""
    where = BackupLocation(target=place.target(), prefix=CLUSTER)
    settings = RestoreSettings(namespace="bench", name="vault", bao=source.bao(), choice=wanted, source=where)
    return Contender(((PROGRAM, "restore"),), {**restore_environment(settings), **place.credentials})


def own_command(server: RaftCluster, verb: str, snapshot: Path, *flags: str) -> Contender:
    """`bao operator raft snapshot VERB FILE`, or Vault's. A restore ends before the server has used it."""
    settings = {
        "ADDR": server.addresses[0],
        "TOKEN": server.root_token,
        "CACERT": str(server.ca_file),
        "CLIENT_TIMEOUT": "1h",
    }
    variables = server.program.variables(settings) | {"HOME": str(server.folder)}
    return Contender(((server.binary, "operator", "raft", "snapshot", verb, *flags, snapshot),), variables)


def curl_to_rclone(source: Source, header: Path, bucket: Bucket, key: str, rclone: Path) -> Contender:
    """`curl | rclone rcat`: what a shell script would do; it proves nothing of what it stores."""
    upload = (rclone, "rcat", *bucket.flags, bucket.path(key))
    return Contender((curl(source, header), upload), bucket.variables)


def rclone_to_sum(bucket: Bucket, key: str, rclone: Path) -> Contender:
    """`rclone cat | sha256sum`: reads all of it, and looks at nothing inside."""
    return Contender(((rclone, "cat", bucket.path(key)), ("sha256sum",)), bucket.variables)


def curl(source: Source, header: Path) -> tuple[str | Path, ...]:
    """Read the snapshot, with the server's certificate verified; `header` is a file with the token's."""
    url = f"{source.url}/v1/sys/storage/raft/snapshot"
    # HTTP/2, its default, costs both sides more, which would flatter us.
    return ("curl", "-sS", "--fail", "--http1.1", "--cacert", source.ca_file, "-H", f"@{header}", url)
