"""The measured commands: bao-backup ("ours"), and peers that do part of its work with common tools."""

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
#: The cluster of all backups, as the value of `--cluster`.
CLUSTER = "bench/vault"


@dataclass(frozen=True)
class Source:
    """A server that sends a snapshot, and the way to log in to it."""

    url: str
    ca_file: Path
    auth: Auth

    def bao(self) -> ServerAccess:
        """Return the server's address and login as settings for bao-backup."""
        return ServerAccess(
            connection=ConnectionSpec(addresses=(self.url,), ca_file=str(self.ca_file)), auth=self.auth
        )


@dataclass(frozen=True)
class Contender:
    """A pipeline of programs, and the environment that configures them."""

    commands: tuple[tuple[str | Path, ...], ...]
    variables: Mapping[str, str]
    #: What each program must end with.
    exit_code: int = 0

    @property
    def name(self) -> str:
        """The name of the last program, for error messages."""
        return Path(self.commands[-1][0]).name


def ours(
    source: Source,
    place: Place,
    key: str,
    retention: RetentionPolicy | None = None,
    recipients: tuple[str, ...] = (),
) -> Contender:
    """Return a full `bao-backup backup`: login, inline verification, upload, check, receipt, revocation."""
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
    """Return a bao-backup command that takes its target as a URL, and needs no document."""
    url = format_target_url(replace(place.target(), path_prefix=prefix))
    order = (PROGRAM, command, "--target", url, "--cluster", CLUSTER, *words)
    return Contender((order,), place.credentials)


def ours_restoring(source: Source, wanted: BackupChoice, place: Place) -> Contender:
    """Return `bao-backup restore` as a Job runs it, without a safety backup."""
    where = BackupLocation(target=place.target(), prefix=CLUSTER)
    settings = RestoreSettings(namespace="bench", name="vault", bao=source.bao(), choice=wanted, source=where)
    return Contender(((PROGRAM, "restore"),), {**restore_environment(settings), **place.credentials})


def own_command(server: RaftCluster, verb: str, snapshot: Path, *flags: str) -> Contender:
    """Return `bao operator raft snapshot VERB FILE`, or Vault's equivalent.

    Its `restore` exits before the server has applied the snapshot.
    """
    settings = {
        "ADDR": server.addresses[0],
        "TOKEN": server.root_token,
        "CACERT": str(server.ca_file),
        "CLIENT_TIMEOUT": "1h",
    }
    variables = server.program.variables(settings) | {"HOME": str(server.folder)}
    return Contender(((server.binary, "operator", "raft", "snapshot", verb, *flags, snapshot),), variables)


def curl_to_rclone(
    source: Source, header: Path, bucket: Bucket, key: str, rclone: Path, *, same_parts: bool = True
) -> Contender:
    """Return `curl | rclone rcat`, the typical shell script, which does not verify what it stores.

    With `same_parts`, rclone uploads with bao-backup's part size and concurrency, and otherwise with its own.
    """
    parts = bucket.part_flags if same_parts else ()
    upload = (rclone, "rcat", *parts, "--s3-no-check-bucket", bucket.path(key))
    return Contender((curl(source, header), upload), bucket.variables)


def rclone_to_sum(bucket: Bucket, key: str, rclone: Path) -> Contender:
    """Return `rclone cat | sha256sum`, which reads the whole object without parsing it."""
    return Contender(((rclone, "cat", bucket.path(key)), ("sha256sum",)), bucket.variables)


def curl(source: Source, header: Path) -> tuple[str | Path, ...]:
    """Return a curl command that downloads the snapshot, and verifies the server's certificate.

    `header` is a file that contains the token header.
    """
    url = f"{source.url}/v1/sys/storage/raft/snapshot"
    # curl's default, HTTP/2, costs both client and server more, which would flatter bao-backup.
    return ("curl", "-sS", "--fail", "--http1.1", "--cacert", source.ca_file, "-H", f"@{header}", url)
