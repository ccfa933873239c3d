"""A drill checks what its level claims, blames the backup only with evidence, and closes its servers."""

import io
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.cli.world import receipt_of
from tests.core.snapshot.archives import GENUINE
from tests.flows.drill.backups import CANARY, KEY, drill_keys, stored_backup
from tests.flows.drill.memory_server import PEER, MemoryDrillServer

from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.documents.maintenance import Canary
from bao_backup.core.drill.canary import secret_digest
from bao_backup.core.drill.result import DrillLevel, DrillResult
from bao_backup.core.drill.server_choice import Release
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.drill import (
    CanaryError,
    DrillFailedError,
    DrillInconclusiveError,
    DrillServerMissingError,
    MountsNotServedError,
)
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.health.finding import Code, failure_finding
from bao_backup.core.health.remedies import first_backup_name
from bao_backup.executor.tasks import drill as drill_task
from bao_backup.executor.tasks.drill import generate_seal
from bao_backup.flows.barrier.entries import read_until
from bao_backup.flows.barrier.reseal import reseal
from bao_backup.flows.drill.run import Drill
from bao_backup.flows.verify.damage import read_damage_mark, record_damage
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports.drill import ServerProblem

GOOD = Canary(path=CANARY, sha256=secret_digest({"value": "fixture-7"}))
#: CALLS lists a drill's calls to its server, in order. RESTORING are those that a real restore needs too.
RESTORING = ("load", "start again", "unseal")
CALLS = ("start", "initialise", *RESTORING, "log_in", "snapshot", "probe_mount", "read_secret")


class Bench:
    """A drill of one backup on in-memory servers: first the given ones in turn, then healthy ones."""

    def __init__(self, *servers: MemoryDrillServer, source: SnapshotSource | None = None) -> None:
        self._waiting = list(servers)
        self.servers: list[MemoryDrillServer] = []
        self.source = source or stored_backup()
        #: The backup's release, once for each server that the drill requested.
        self.releases: list[Release] = []
        self.drill = Drill(self.source, self._open, io.BytesIO())

    def _open(self, backup: Release) -> tuple[MemoryDrillServer, MemoryDrillServer]:
        self.releases.append(backup)
        self.servers.append(self._waiting.pop(0) if self._waiting else MemoryDrillServer())
        return self.servers[-1], self.servers[-1]

    @property
    def closed(self) -> list[bool]:
        """For each server that was opened, whether it has been closed."""
        return [server.closed for server in self.servers]

    def run(self, *canaries: Canary) -> DrillResult:
        """Run a drill with keys and these canaries, and return its result."""
        return self.drill.run_with_keys(drill_keys(self.source), canaries)


def test_a_drill_without_keys_loads_the_stored_bytes_and_checks_no_records() -> None:
    loaded: list[bytes] = []

    class Recording(MemoryDrillServer):
        def load(self, chunks: Iterator[bytes], size: int) -> None:
            loaded.extend(chunks)
            super().load(iter(loaded), size)

    bench = Bench(Recording())
    result = bench.drill.run_without_keys()
    assert b"".join(loaded) == GENUINE.read_bytes()
    assert (result.level, result.records, result.canaries) == (DrillLevel.LOADED, 0, ())
    assert (result.key, result.size) == (KEY, GENUINE.stat().st_size)
    assert bench.releases == [PEER]
    assert "without keys" in result.not_checked[0]
    assert bench.closed == [True]


def test_a_drill_with_keys_reaches_the_level_unsealed_with_all_records_and_mounts() -> None:
    bench = Bench()
    result = bench.run()
    assert result.level is DrillLevel.UNSEALED
    assert result.records == result.records_held > 90
    assert result.mounts == result.mounts_answered > 4
    assert (result.not_checked, result.warnings) == ((), ())
    assert bench.closed == [True]


def test_a_drill_is_inconclusive_if_the_server_loses_one_secret_record() -> None:
    """The backup contains the record, so the backup is not blamed."""
    paths = [path for path, _ in read_until(stored_backup(), b"logical0") if path.startswith(b"logical/")]
    lost = next(path for path in paths if b"/versions/" in path)
    bench = Bench(MemoryDrillServer(loses=lambda path: path == lost))
    with pytest.raises(DrillInconclusiveError, match="lost 1 record of secret engines and auth methods"):
        bench.run()
    assert bench.drill.level is DrillLevel.LOADED
    assert bench.closed == [True]


def test_a_drill_passes_if_the_server_drops_token_and_lease_records() -> None:
    """A server deletes expired tokens and leases by itself."""
    ended = (b"sys/token/", b"sys/expire/")
    result = Bench(MemoryDrillServer(loses=lambda path: path.startswith(ended))).run()
    assert result.level is DrillLevel.UNSEALED
    assert result.records_held < result.records


def test_a_drill_that_reads_its_canaries_reaches_the_level_answered_and_attests_them() -> None:
    """A canary is a secret to read back, given by its path alone or with the digest of its fields."""
    bench = Bench()
    result = bench.run(Canary(path=CANARY), GOOD)
    assert (result.level, result.canaries) == (DrillLevel.ANSWERED, (CANARY, CANARY))
    attestation = bench.drill.build_attestation(result)
    assert (attestation.passed, attestation.product, attestation.canaries) == (
        True,
        "OpenBao",
        result.canaries,
    )
    assert (attestation.records, attestation.records_held) == (result.records, result.records_held)
    assert (attestation.mounts, attestation.mounts_answered) == (result.mounts, result.mounts_answered)


@pytest.mark.parametrize(
    ("canary", "error"),
    [
        (Canary(path=CANARY, sha256="0" * 64), CanaryError),
        (Canary(path="secret/app/none"), CanaryError),
        (Canary(path="elsewhere/x"), SecretNotInBackupError),
        (Canary(path="secret"), SecretNotInBackupError),
        (Canary(path="sys/mounts"), SecretNotInBackupError),
    ],
)
def test_a_wrong_or_missing_canary_exits_1_without_showing_the_real_digest(
    canary: Canary, error: type[BaoBackupError]
) -> None:
    """A canary is a secret that the user names for the drill to read back.

    A path that is not inside a KV engine fails before a server starts.
    """
    bench = Bench()
    with pytest.raises(error) as raised:
        bench.run(GOOD, canary)
    assert GOOD.sha256 not in raised.value.message
    assert raised.value.exit_code == 1
    assert bench.closed == [True] * (error is CanaryError)


def test_the_hint_for_a_missing_canary_is_a_command_with_the_backup_and_path() -> None:
    """The manager's finding has the same remedy as the error, so that both can be pasted."""
    with pytest.raises(CanaryError) as raised:
        Bench().run(Canary(path="secret/app/none"))
    error = raised.value
    assert f"bao-backup secrets get {KEY} secret/app/none;" in error.hint
    finding = failure_finding(
        Code.DRILL_FAILED, datetime(2026, 1, 1, tzinfo=UTC), "drill", error.reason, error.message
    )
    assert finding.remedy == error.hint


def test_a_damaged_backup_fails_the_drill_before_a_server_is_started() -> None:
    body = bytearray(GENUINE.read_bytes())
    body[len(body) // 2] ^= 1
    bench = Bench(source=stored_backup(bytes(body)))
    with pytest.raises(ArchiveError):
        bench.drill.run_without_keys()
    assert (bench.releases, bench.drill.contents) == ([], None)


def test_a_drill_without_a_server_for_the_backups_version_fails_and_reaches_no_level() -> None:
    def refuse(backup: Release) -> tuple[MemoryDrillServer, MemoryDrillServer]:
        raise DrillServerMissingError("find a server", backup.version)

    drill = Drill(stored_backup(), refuse, io.BytesIO())
    with pytest.raises(DrillServerMissingError, match=PEER.version):
        drill.run_without_keys()
    assert drill.level is None


def failing(call: str, error: type[BaoBackupError] = DrillFailedError, **more) -> MemoryDrillServer:
    """Return a server that raises `error` at this call."""

    def fail() -> None:
        raise error(f"ask for {call}", "it answers 500")

    return MemoryDrillServer({call: fail}, **more)


@pytest.mark.parametrize("call", RESTORING)
def test_a_backup_that_fails_twice_while_the_control_passes_fails_the_drill(call: str) -> None:
    """The control restores an empty snapshot between the two attempts, and uses two servers.

    The attestation names the level that was reached, and the reason.
    """
    bench = Bench(failing(call), MemoryDrillServer(), MemoryDrillServer(), failing(call))
    with pytest.raises(DrillFailedError) as raised:
        bench.run(GOOD)
    assert (bench.closed, raised.value.details) == ([True] * 4, "the log")
    statement = bench.drill.build_attestation(raised.value)
    assert statement.level == ("" if call == "load" else "Loaded")
    assert (statement.passed, statement.reason, statement.product) == (False, "DrillFailed", "OpenBao")


@pytest.mark.parametrize(("healthy", "reason"), [(2, "DrillFailed"), (0, "DrillInconclusive")])
def test_a_failed_drills_finding_names_the_backup(
    monkeypatch: pytest.MonkeyPatch, healthy: int, reason: str
) -> None:
    controls = [MemoryDrillServer() for _ in range(healthy)]
    bench = Bench(failing("load"), *controls, *(failing("load") for _ in range(3)))
    monkeypatch.setattr(drill_task, "Drill", lambda *_: bench.drill)
    with pytest.raises(BaoBackupError) as raised:
        drill_task.execute(
            drill_task.DrillRequest(lambda _: bench.source), bench.source, bench.source.context
        )
    error = raised.value
    finding = failure_finding(Code.DRILL_FAILED, datetime.now(UTC), "drill", error.reason, error.message)
    assert (finding.reason, first_backup_name(finding.message)) == (reason, KEY.rpartition("/")[2])


@pytest.mark.parametrize("call", CALLS)
def test_a_drill_is_inconclusive_if_all_its_servers_fail_at_the_same_call(call: str) -> None:
    """A control restore is started only for the calls at which the backup may be the cause."""
    bench = Bench(*(failing(call) for _ in range(4)))
    with pytest.raises(DrillInconclusiveError) as raised:
        bench.run(GOOD)
    assert bench.closed == [True] * (3 if call in RESTORING else 1)
    assert ("also fails without the backup" in raised.value.why) == (call in RESTORING)
    assert (raised.value.exit_code, "do not rely" in raised.value.message) == (1, False)


@pytest.mark.parametrize(
    ("more", "words"),
    [
        ({"error": DrillInconclusiveError}, "it answers 500"),
        ({"ends_with": ServerProblem("no space left", is_external=True)}, "no space left"),
        ({"program": Release(product="OpenBao", version="2.7.2")}, "the server is OpenBao 2.7.2"),
        ({"program": Release(product="Vault", version="2.0.1")}, "the backup is from OpenBao"),
    ],
)
def test_a_drill_failure_with_another_possible_cause_is_inconclusive(more: dict, words: str) -> None:
    """The unseal step fails, and something other than the backup may be the cause.

    The error is itself inconclusive, the disk is full, or the server is of a newer release or of the other
    product.
    """
    bench = Bench(failing("unseal", **more))
    with pytest.raises(DrillInconclusiveError, match=words):
        bench.run()
    assert bench.closed == [True]


def test_a_drill_failure_is_inconclusive_if_the_backup_has_external_plugins() -> None:
    """The drill's server lacks those plugins, which may be why it failed."""
    source, seal, path = stored_backup(), generate_seal(), b"core/plugin-catalog/secret/acme"
    opened = drill_keys(source).unsealed
    plugin = {path: opened.keyrings.root.encrypt(path, bytes(12), b"{}")}
    bench = Bench(
        failing("unseal"), source=stored_backup(b"".join(reseal(source, opened, seal, plugin).chunks))
    )
    with pytest.raises(DrillInconclusiveError, match="may need external plugins"):
        bench.drill.run_with_keys(drill_keys(bench.source, seal.shares[0]), ())


def test_a_drill_that_passes_on_the_second_attempt_succeeds_with_a_warning() -> None:
    """The result lists the loading of the backup only once, since its steps make up the recovery time."""
    result = Bench(failing("unseal")).run(GOOD)
    assert result.level is DrillLevel.ANSWERED
    assert result.warnings == ("the first attempt failed, but the second succeeded: it answers 500",)
    assert [step.name for step in result.steps].count("load the backup") == 1
    assert result.steps[0].name == "read and prove the backup"  # part of the JSON output


def test_a_damage_mark_from_a_failed_unseal_is_cleared_by_a_drill_only_if_it_has_keys() -> None:
    """A drill without keys does not get as far as the one that failed."""
    source = stored_backup()
    receipt = receipt_of(KEY, GENUINE.read_bytes(), source.stored.modified)
    source = replace(source, receipt=decode_receipt(receipt, KEY))
    record_damage(source, DrillFailedError("unseal", "it answers 500"))
    loaded, unsealed = Bench(source=source), Bench(source=source)
    loaded.drill.run_without_keys()
    assert "the backup is still recorded as damaged: DrillFailed" in loaded.drill.clear_damage()[0]
    unsealed.run()
    assert (unsealed.drill.clear_damage(), read_damage_mark(source)) == ([], None)


def test_a_drill_names_unserved_engines_and_auth_methods_in_an_error_with_exit_1() -> None:
    bench = Bench(MemoryDrillServer(lacks={"kv", "token"}))
    with pytest.raises(MountsNotServedError, match=r"secret/ \(kv\).*auth/token/ \(token\)") as raised:
        bench.run()
    assert raised.value.exit_code == 1


def test_a_drill_is_inconclusive_if_the_server_lacks_space_to_apply_the_backup() -> None:
    """The server seals itself without the data. That is not a pass, nor is it the backup's fault."""
    server = MemoryDrillServer()
    server.free = 1000
    with pytest.raises(DrillInconclusiveError, match="did not apply the backup; its folder has only"):
        Bench(server).drill.run_without_keys()


@pytest.mark.system
def test_a_full_scratch_disk_makes_a_drill_inconclusive_with_a_tmpdir_hint() -> None:
    source, server = stored_backup(), MemoryDrillServer()
    with (
        Path("/dev/full").open("wb", buffering=0) as full,
        pytest.raises(DrillInconclusiveError, match="no space left on device") as raised,
    ):
        Drill(source, lambda _: (server, server), full).run_with_keys(drill_keys(source), ())
    assert "TMPDIR" in raised.value.hint


@pytest.mark.parametrize("call", CALLS)
def test_a_drill_interrupted_at_any_step_on_its_server_closes_that_server(call: str) -> None:
    source = stored_backup()

    def interrupt() -> None:
        source.context.cancellation.cancel("ended by SIGTERM")
        source.context.cancellation.raise_if_cancelled()

    bench = Bench(MemoryDrillServer({call: interrupt}), source=source)
    with pytest.raises(InterruptedRunError):
        bench.run(GOOD)
    assert bench.closed == [True]
