"""No unseal key or secret value leaks into output, tracebacks, files, arguments or core dumps."""

import json
import re
import signal
import subprocess
from base64 import b64decode
from contextlib import suppress
from pathlib import Path

import pytest
from tests.cli.world import World, finish, plain_environment, start
from tests.core.snapshot.archives import GENUINE
from tests.harness.process import wait_until

FACTS = json.loads(GENUINE.with_name("snapshot.json").read_text())
KEY = b64decode(FACTS["unseal_key"])
#: The unseal key in each encoding, and a secret value from the snapshot.
SECRETS = (FACTS["unseal_key"].encode(), KEY.hex().encode(), repr(KEY)[2:-1].encode(), b"fixture-7")
ALLOWED = {"keys", GENUINE.name}


@pytest.fixture
def folder(world: World) -> Path:
    """The working folder, with a real snapshot in the target and its unseal key in the file `keys`."""
    world.add(0, body=GENUINE.read_bytes())
    (world.folder / "keys").write_text(FACTS["unseal_key"])
    return world.folder


def leaks(folder: Path, *outputs: str) -> list[str]:
    """Return the outputs and files that contain a secret, except for the files that are allowed to."""
    texts = {f"output {number}": text.encode() for number, text in enumerate(outputs)}
    texts |= {str(file): file.read_bytes() for file in folder.rglob("*") if file.is_file()}
    return [
        where
        for where, text in texts.items()
        if Path(where).name not in ALLOWED and any(secret in text for secret in SECRETS)
    ]


COMMANDS = {
    "prove": ("prove", "latest"),
    "list": ("secrets", "list", "latest", "secret"),
    "diff": ("secrets", "diff", "latest", "latest"),
    "history": ("secrets", "history", "secret/app"),
    "a missing field": ("secrets", "get", "latest", "secret/app/7", "--field", "none"),
    "a missing secret": ("secrets", "get", "latest", "secret/none"),
    "a server that is not there": (
        *("secrets", "restore", "latest", "secret/app/7", "--yes"),
        *("--to", "http://127.0.0.1:1", "--token-file", "keys"),
    ),
    "a copy": ("reseal", "latest", "--shares", "3", "--threshold", "2", "--file", "copy.snap"),
}
#: The expected exit code, and text that shows that the command got as far as using the keys.
EXPECTED = {
    "prove": (0, "key generation"),
    "list": (0, "secret/app/7"),
    "diff": (0, "no differences found"),
    "history": (0, "secret/app/7"),
    "a missing field": (1, "SecretNotInBackup"),
    "a missing secret": (1, "SecretNotInBackup"),
    "a server that is not there": (3, "NoLeader"),
    "a copy": (0, "Unseal Key 3"),
}


@pytest.mark.parametrize("name", COMMANDS)
def test_prove_reseal_and_secrets_commands_leak_no_unseal_key_or_secret_value(
    folder: Path, name: str
) -> None:
    """Neither the backup's unseal key nor a secret value from it appears in the output or in a new file.

    All commands run with --verbose. `prove`, `reseal` and `secrets list`, `diff` and `history` succeed, while
    `secrets get` and `secrets restore` fail.
    """
    options = ("--config", "clusters.yaml", "--unseal-keys", "keys", "--verbose")
    answer = finish(start(*COMMANDS[name], *options, cwd=folder))
    code, words = EXPECTED[name]
    assert (answer.code, words in answer.out + answer.err) == (code, True), answer
    assert leaks(folder, answer.out, answer.err) == []


@pytest.mark.system
@pytest.mark.parametrize(
    "command",
    [
        ("prove", "latest", "--config", "clusters.yaml", "--unseal-keys", "-"),
        ("root-token", "--to", "https://127.0.0.1:9"),
        ("verify", "latest", "--config", "clusters.yaml", "--identity", "/dev/stdin"),
    ],
    ids=lambda command: command[0],
)
def test_a_process_that_reads_a_key_disables_core_dumps_and_leaks_nothing_on_abort(
    folder: Path, command: tuple[str, ...]
) -> None:
    """`prove`, `root-token` and `verify` each get a key on stdin, and are then aborted with SIGABRT."""
    with start(*command, cwd=folder, stdin=subprocess.PIPE, environment=plain_environment()) as process:
        try:
            process.stdin.write(FACTS["unseal_key"])
            process.stdin.flush()
            proc = Path(f"/proc/{process.pid}")
            no_core = re.compile(r"Max core file size +0 +0 ")  # the soft limit alone is usually 0 anyway
            wait_until("its limit", lambda: no_core.search((proc / "limits").read_text()), seconds=30)
            seen = (proc / "cmdline").read_bytes()
            with suppress(PermissionError):  # once its memory is private, only root may read this
                seen += (proc / "environ").read_bytes()
            assert not [secret for secret in SECRETS if secret in seen]
            process.send_signal(signal.SIGABRT)
            answer = finish(process)
        finally:
            process.kill()
    assert answer.code == -signal.SIGABRT
    assert not [file for file in folder.rglob("*core*") if file.is_file()]
    assert leaks(folder, answer.out, answer.err) == []
