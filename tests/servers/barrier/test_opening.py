"""Decrypting the backups of real servers: every record opens, and every secret matches the server's API."""

import io
import json
import tarfile
from pathlib import Path
from typing import Any

import pytest
from tests.core.snapshot.archives import records_of
from tests.servers.barrier.filled import Filled

from bao_backup.cli.main import main
from bao_backup.core.snapshot.writer import build_archive

pytestmark = pytest.mark.servers


@pytest.fixture
def run(filled: Filled, capfd: pytest.CaptureFixture[str]) -> Any:
    """Return a function that runs a command with the snapshot's keys, and gives (code, stdout, stderr).

    The function also asserts that no key is printed.
    """

    def run(*arguments: str, options: tuple[str, ...] | None = None) -> tuple[int, str, str]:
        capfd.readouterr()
        code = main([*arguments, *(filled.options if options is None else options), "--verbose"])
        captured = capfd.readouterr()
        assert not [key for key in filled.keys if key in captured.out + captured.err]
        return code, captured.out, captured.err

    return run


def test_prove_decrypts_all_records_after_key_rotations(filled: Filled, run: Any) -> None:
    """A Shamir seal was also rekeyed.

    The records of a sealed namespace count as closed without its keys, and are opened with them.
    """
    code, out, _ = run("prove", str(filled.snapshot), "--output", "json")
    records = json.loads(out)["records"]
    assert (code, records["unreadable"]) == (0, 0)
    assert records["opened"] > 50
    assert records["closedNamespaces"] == (1 if filled.namespace_options else 0)
    code, out, _ = run("prove", str(filled.snapshot), "--output", "json", *filled.namespace_options)
    everything = json.loads(out)["records"]
    assert (everything["closed"], everything["unreadable"]) == (0, 0)
    assert everything["opened"] == records["opened"] + records["closed"]


def test_secrets_get_returns_the_same_data_from_the_backup_as_the_servers_api(
    filled: Filled, run: Any
) -> None:
    """The secrets cover KV v1 and v2, old versions, Unicode, and OpenBao's namespaces.

    A destroyed version is reported as such. For a deleted one, the backup also has the value that the API
    hides.
    """
    for (namespace, path, version), expected in filled.secrets.items():
        options = ["--namespace", namespace] if namespace else []
        options += ["--version", str(version)] if version else []
        options += filled.namespace_options if namespace == "tenant" else ()
        code, out, err = run("secrets", "get", str(filled.snapshot), path, "--output", "json", *options)
        if version and expected["metadata"]["destroyed"]:
            assert "was destroyed" in err
            continue
        assert code == 0, err
        found = json.loads(out)["data"]
        if (
            version and expected["metadata"]["deletion_time"]
        ):  # the backup still has the value, although the API hides it
            assert found["data"]["version"] == version - 1
            assert found["metadata"] == expected["metadata"]
        else:
            assert found == expected


def test_secrets_list_shows_all_paths_of_a_kv_v1_and_a_kv_v2_engine(filled: Filled, run: Any) -> None:
    for engine in ("secret", "kv"):
        _, out, _ = run("secrets", "list", str(filled.snapshot), engine, "--output", "json")
        found = {row["path"] for row in json.loads(out)} - {"kv/first"}
        known = {path for namespace, path, _ in filled.secrets if not namespace}
        assert found == {path for path in known if path.startswith(f"{engine}/")}


def test_prove_fails_with_a_reason_for_a_wrong_key_too_few_shares_or_a_bad_token(
    filled: Filled, run: Any, tmp_path: Path
) -> None:
    """Which of the three applies depends on the seal. The token is the one for a transit seal."""
    file = tmp_path / "other"
    file.write_text("A" * 43 + "=")
    if "--transit" in filled.options:
        file.write_text("s.nobody")
        code, _, err = run(
            "prove", str(filled.snapshot), options=(*filled.options, "--transit-token", str(file))
        )
        assert (code, "KeyServiceFailed" in err) == (1, True)
        return
    code, _, err = run("prove", str(filled.snapshot), options=(filled.options[0], str(file)))
    few = len(Path(filled.options[1]).read_bytes().split(b"\n")) > 1 and "--unseal-keys" in filled.options
    assert (code, ("1 of the 3" if few else "KeysRefused") in err) == (1 if few else 6, True)
    assert ("a rekey" in err) == (not few and "--unseal-keys" in filled.options)


def test_prove_exits_6_and_reports_a_forgery_if_a_record_was_removed_from_the_snapshot(
    filled: Filled, run: Any, tmp_path: Path
) -> None:
    """The plain checksums were recomputed, so `inspect` passes. Only the sealed checksums do not match."""
    genuine = filled.snapshot.read_bytes()
    with tarfile.open(fileobj=io.BytesIO(genuine), mode="r:gz") as archive:
        member = archive.extractfile("SHA256SUMS.sealed")
        assert member is not None
        sealed = member.read()
    records = records_of(genuine)
    del records[b"sys/policy/default"]
    forged = tmp_path / "forged.snap"
    forged.write_bytes(b"".join(build_archive(list(records.items()), sealed=sealed)))
    assert main(["inspect", str(forged), "--quiet"]) == 0
    code, out, err = run("prove", str(forged))
    assert (code, out) == (6, "")
    assert "ArchiveForged" in err
