"""Tests of how the harness builds servers, with small programs standing in for them."""

import hashlib
import json
import subprocess
import threading
import zipfile
from pathlib import Path

import pytest
from tests.harness import build
from tests.harness.errors import HarnessError
from tests.harness.npm import Package
from tests.harness.wheels import Wheel

pytestmark = pytest.mark.servers


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A separate cache for this test, set in the environment. A Go installed from a wheel is shared."""
    wheel = build.cache_folder().parent / "go-wheel"
    folder = tmp_path / "cache" / "bin"
    folder.mkdir(parents=True)
    if wheel.exists():
        (folder.parent / "go-wheel").symlink_to(wheel)
    monkeypatch.setenv("BAO_BACKUP_SERVERS", str(folder))
    return folder


@pytest.fixture
def hello(tmp_path: Path) -> build.Target:
    """The build target of a Go program that prints hello."""
    module = tmp_path / "module"
    module.mkdir()
    (module / "go.mod").write_text("module hello\n\ngo 1.27.0\n")
    (module / "go.sum").write_text("")
    (module / "main.go").write_text('package main\n\nfunc main() { println("hello") }\n')
    return build.Target("hello", str(module), ".")


def test_a_missing_go_binary_is_built_once_and_then_up_to_date(hello: build.Target, cache: Path) -> None:
    messages: list[str] = []
    build.build([hello], messages.append)
    assert subprocess.run([cache / "hello"], capture_output=True, check=True).stderr == b"hello\n"
    assert messages[-1].startswith("hello: built in ")
    build.build([hello], messages.append)
    assert messages[-1] == "hello: up to date"


def test_a_server_binary_built_by_the_harness_is_out_of_date_after_its_go_sum_changes(
    hello: build.Target,
) -> None:
    build.build([hello], lambda _: None)
    assert build.ready(hello)
    Path(hello.module, "go.sum").write_text("\n")
    assert build.ready(hello) is None


def test_a_failed_build_raises_with_the_compiler_error_and_builds_the_others(
    hello: build.Target, cache: Path
) -> None:
    """The harness builds two Go programs, of which the first does not compile."""
    broken = Path(hello.module).with_name("broken")
    broken.mkdir()
    (broken / "go.mod").write_text("module broken\n\ngo 1.27.0\n")
    (broken / "go.sum").write_text("")
    (broken / "main.go").write_text("package main\n\nfunc main() { nowhere() }\n")
    with pytest.raises(HarnessError, match="undefined: nowhere"):
        build.build([build.Target("broken", str(broken), "."), hello], lambda _: None)
    assert not (cache / "broken").exists()
    assert (cache / "hello").exists()


def test_of_two_parallel_builds_one_builds_and_the_other_waits(hello: build.Target) -> None:
    """Two threads ask the harness to build the same Go program."""
    messages: list[str] = []
    runs = [threading.Thread(target=build.build, args=[[hello], messages.append]) for _ in range(2)]
    for run in runs:
        run.start()
    for run in runs:
        run.join()
    assert sum(line.startswith("hello: built in ") for line in messages) == 1
    assert "another build is under way: waiting for it" in messages


def test_an_npm_package_is_installed_once_per_lock_by_the_pinned_node(tmp_path: Path, cache: Path) -> None:
    folder = tmp_path / "hello"
    folder.mkdir()
    about = {"name": "hello", "version": "1.0.0"}
    (folder / "package.json").write_text(json.dumps(about))
    lock = {**about, "lockfileVersion": 3, "packages": {"": about}}
    (folder / "package-lock.json").write_text(json.dumps(lock))
    hello = Package("hello", "package.json", folder)
    messages: list[str] = []
    build.build([hello], messages.append)
    assert (cache / "hello" / hello.program).exists()
    build.build([hello], messages.append)
    assert messages[-1] == "hello: up to date"
    (folder / "package-lock.json").write_text(json.dumps(lock, indent=1))
    assert build.ready(hello) is None
    assert build.ready(build.NODE)


def test_the_harness_unpacks_a_program_from_a_wheel_once_and_refuses_a_wrong_hash(
    tmp_path: Path, cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "wheels" / "hello-1.0-py3-none-any.whl"
    file.parent.mkdir()
    with zipfile.ZipFile(file, "w") as archive:
        archive.writestr("hello-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: hello\nVersion: 1.0\n")
        archive.writestr("hello-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nTag: py3-none-any\n")
        archive.writestr("hello-1.0.data/purelib/hello/bin/hello", "#!/bin/sh\necho hello\n")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(file.parent))
    lock = tmp_path / "hello.lock"
    lock.write_text(f"hello==1.0 --hash=sha256:{hashlib.sha256(file.read_bytes()).hexdigest()}\n")
    hello = Wheel("hello", lock, "hello/bin/hello")
    messages: list[str] = []
    build.build([hello], messages.append)
    assert subprocess.run([cache / "hello"], capture_output=True, check=True).stdout == b"hello\n"
    build.build([hello], messages.append)
    assert messages[-1] == "hello: up to date"
    lock.write_text(f"hello==1.0 --hash=sha256:{'0' * 64}\n")
    assert build.ready(hello) is None
    with pytest.raises(HarnessError, match="DO NOT MATCH"):
        build.build([hello], messages.append)
    assert not list(cache.glob(".wheel-*"))


def test_the_harness_exits_for_an_unknown_build_target_and_lists_the_valid_names(
    capsys: pytest.CaptureFixture[str],
) -> None:
    with pytest.raises(SystemExit):
        build.main(["nothing"])
    assert "there are programs, bao-" in capsys.readouterr().err
