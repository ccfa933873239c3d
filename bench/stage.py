"""Provides the folder and servers of one case, and runs contenders against them."""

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
    """The folder and servers of one case. MinIO starts on first use."""

    folder: Path
    say: Callable[[str], None]
    #: Environment variables for MinIO and all contenders.
    variables: Mapping[str, str]
    stack: ExitStack

    @cached_property
    def authority(self) -> Authority:
        """The CA of the stage's servers."""
        return Authority(self.folder / "authority")

    @cached_property
    def target(self) -> Bucket:
        """A bucket in a MinIO server with TLS."""
        minio = Minio(self.folder / "minio", build.binary("minio", self.say), self.authority)
        minio.process.variables |= self.variables
        self.stack.enter_context(minio)
        minio.root.make_bucket(BUCKET)
        return Bucket(minio, BUCKET, minio.url)

    @property
    def rclone(self) -> Path:
        """The path of the rclone binary."""
        return build.binary("rclone", self.say)

    @property
    def log(self) -> Path:
        """The file that collects the contenders' stderr."""
        return self.folder / "contenders.log"

    def archive(self, shape: Shape) -> Prepared:
        """Return the archive of this shape, and build it first if necessary."""
        return prepare(shape, self.folder / "archives", self.say)

    def replay(self, archive: Prepared) -> Replay:
        """Start a replay server for the archive."""
        return Replay(archive.file, self.authority.issue("replay"), self.folder / "replay.log")

    def source(self, replay: Replay) -> Source:
        """Return the address and login with which contenders reach the replay server."""
        login = self.folder / "login"
        login.mkdir(exist_ok=True)
        for name in ("role_id", "secret_id"):
            (login / name).write_text(f"{name}-of-the-replay", encoding="ascii")
        return Source(replay.url, self.authority.ca_file, Auth(method=AuthMethod.APPROLE, file=str(login)))

    def run(self, contender: Contender, errors: Path | None = None) -> Usage:
        """Run and measure a contender, without checking its result. Its stderr goes to `errors`, if given."""
        variables = {**self.variables, **contender.variables}
        return measure(contender.commands, variables, self.log, errors, exit_code=contender.exit_code)

    def back_up(self, source: Source, size: int, place: Place) -> Usage:
        """Measure one backup by bao-backup, as `store` does."""
        return self.store(ours(source, place, KEY), size, place)

    def store(self, contender: Contender, size: int, place: Place) -> Usage:
        """Measure a contender that stores a backup at `KEY`, and delete the backup.

        Raises ContenderError unless it had `size` bytes.
        """
        usage = self.run(contender)
        if (there := place.sizes()).get(KEY) != size:
            raise ContenderError(f"{contender.name} stored {there}, not {size} bytes")
        place.empty()
        return usage


@contextmanager
def staged(
    folder: Path, say: Callable[[str], None], variables: Mapping[str, str] | None = None
) -> Iterator[Stage]:
    """Yield a stage in a new folder.

    On exit its servers are stopped and its files deleted, so that one case does not slow down the next.
    """
    folder.mkdir()
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder)
        yield Stage(folder, say, variables or {}, stack)
