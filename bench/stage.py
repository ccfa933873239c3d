"""The folder and the servers of one case, and one measured run on them."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.storage.minio import Minio

from bao_backup.core.documents.auth import Auth
from bao_backup.core.server.auth_methods import AuthMethod
from bench.archives import Prepared, Shape, prepare
from bench.contenders import Contender, Source, ours
from bench.places import Bucket, Place
from bench.replay.process import Replay
from bench.usage.figures import ContenderError, Usage, measure

KEY = "bench/vault/2026-01-02T03-04-05Z-00000001.snap"
BUCKET = "bench"


@dataclass
class Stage:
    """Where a case happens. MinIO starts when it is first needed."""

    folder: Path
    say: Callable[[str], None]
    #: The environment of MinIO and of all contenders.
    variables: Mapping[str, str]
    stack: ExitStack

    @cached_property
    def authority(self) -> Authority:
        """The CA of its servers."""
        return Authority(self.folder / "authority")

    @cached_property
    def target(self) -> Bucket:
        """A bucket of a MinIO over TLS."""
        minio = Minio(self.folder / "minio", build.binary("minio", self.say), self.authority)
        minio.process.variables |= self.variables
        self.stack.enter_context(minio)
        minio.root.make_bucket(BUCKET)
        return Bucket(minio, BUCKET, minio.url)

    @property
    def rclone(self) -> Path:
        """The program."""
        return build.binary("rclone", self.say)

    @property
    def log(self) -> Path:
        """What contenders say."""
        return self.folder / "contenders.log"

    def archive(self, shape: Shape) -> Prepared:
        """The archive of that shape, built if need be."""
        return prepare(shape, self.folder / "archives", self.say)

    def replay(self, archive: Prepared) -> Replay:
        """A replay server for the archive."""
        return Replay(archive.file, self.authority.issue("replay"), self.folder / "replay.log")

    def source(self, replay: Replay) -> Source:
        """The replay server, as contenders see it."""
        login = self.folder / "login"
        login.mkdir(exist_ok=True)
        for name in ("role_id", "secret_id"):
            (login / name).write_text(f"{name}-of-the-replay", encoding="ascii")
        return Source(replay.url, self.authority.ca_file, Auth(method=AuthMethod.APPROLE, file=str(login)))

    def run(self, contender: Contender, errors: Path | None = None) -> Usage:
        """One measured run, as it is; what it says goes through `errors`, where that is given."""
        return measure(contender.commands, {**self.variables, **contender.variables}, self.log, errors)

    def back_up(self, source: Source, size: int, place: Place) -> Usage:
        """One run of ours; its backup is removed. Raises ContenderError unless that had `size` bytes."""
        usage = self.run(ours(source, place, KEY))
        if (there := place.sizes()).get(KEY) != size:
            raise ContenderError(f"bao-backup stored {there}, not {size} bytes")
        place.empty()
        return usage


@contextmanager
def staged(
    folder: Path, say: Callable[[str], None], variables: Mapping[str, str] | None = None
) -> Iterator[Stage]:
    """A stage in a new folder. At the end its servers stop and its files go: no case burdens the next."""
    folder.mkdir()
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder)
        yield Stage(folder, say, variables or {}, stack)
