"""Runs commands in this process against one address, as a user with BAO_ADDR does."""

import json
import secrets
from pathlib import Path

import pytest
from tests.cli.retries import restores_retrying
from tests.cli.world import Answer
from tests.harness.openbao.cluster import RaftCluster

from bao_backup.cli.main import main
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.flows.restore.session import RestoreRetryPolicy


class Shell:
    """A cluster, its root token in a file, and a folder for backups."""

    def __init__(self, cluster: RaftCluster, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.cluster = cluster
        self.store = folder / "store"
        self.store.mkdir()
        self.token_file = folder / "token"
        self.token_file.write_text(cluster.root_token, encoding="utf-8")
        self._capsys = capsys

    def run(self, command: str, *addresses: str, more: tuple[str, ...] = ()) -> Answer:
        """Run `backup`, `check` or `restore` with JSON output."""
        option = "--to" if command == "restore" else "--address"
        words = [command, "--target", f"file://{self.store}", "--cluster", "default/bao", "--output", "json"]
        words += ["--ca-file", str(self.cluster.ca_file), "--token-file", str(self.token_file)]
        words += [word for address in addresses for word in (option, address)]
        self._capsys.readouterr()
        with restores_retrying(RestoreRetryPolicy(pause=0.2, settle_wait=120)):
            code = main([*words, *more])
        captured = self._capsys.readouterr()
        return Answer(code, captured.out, captured.err)

    def restore(self, key: str, *addresses: str, more: tuple[str, ...] = ()) -> Answer:
        """Restore the backup with this key."""
        return self.run("restore", *addresses, more=("--key", key, "--yes", *more))

    def write(self) -> str:
        """Write a new secret, and return its name."""
        name = f"newest-{secrets.token_hex(4)}"
        self.cluster.write_secret(name, {"a": "b"})
        return name

    def back_up_newest(self, address: str) -> dict:
        """Write a secret, back up, assert that the backup contains the secret, and return the receipt."""
        name = self.write()
        ended = self.run("backup", address)
        assert ended.code == 0, ended.err
        key = ended.json["key"]
        records = []
        ArchiveReader(on_key=lambda record, _size: records.append(record)).feed(
            (self.store / key).read_bytes()
        )
        assert any(record.endswith(name.encode()) for record in records), f"{address}: {ended.err}"
        return json.loads((self.store / f"{key}.json").read_bytes())

    def stored(self) -> list[str]:
        """Return the file names of all snapshots in the folder."""
        return sorted(file.name for file in self.store.rglob("*.snap"))
