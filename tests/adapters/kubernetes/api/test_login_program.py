"""A kubeconfig's login program is run as kubectl runs it. See also `tests/cluster/commands`."""

import asyncio
import json
import os
import pty
import subprocess
import sys

import pytest
from kubernetes_asyncio.config import ConfigException
from tests.harness.process import SLOWER

from bao_backup.adapters.kubernetes.api.kubeconfigs import run_exec_plugin

VERSION = "client.authentication.k8s.io/v1"
SECRET = "a-secret-token"


def program(script, **more):
    """Return a kubeconfig `exec` section that runs this shell script."""
    return {"apiVersion": VERSION, "command": "sh", "args": ["-c", script], **more}


def credential(status, version=VERSION):
    """Return the ExecCredential JSON that a login program prints."""
    return json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": status})


def test_a_login_programs_prompt_reaches_the_terminal_before_it_waits_for_input():
    """The login program is a kubeconfig's `exec` plugin.

    The test types its answer only after it has read the prompt from the terminal.
    """
    answer = credential({"token": "%s"})
    asking = program(f"echo \"$PROMPT $KUBERNETES_EXEC_INFO\" >&2; read code; printf '{answer}' $code")
    asking["env"] = [{"name": "PROMPT", "value": "Enter the code"}]
    code = (
        "import asyncio; from bao_backup.adapters.kubernetes.api.kubeconfigs import run_exec_plugin;"
        f"print(asyncio.run(asyncio.wait_for(run_exec_plugin({asking!r}), {60 * SLOWER}))['token'])"
    )
    ours, theirs = pty.openpty()
    with (
        open(ours, "r+b", buffering=0) as terminal,
        subprocess.Popen(
            [sys.executable, "-c", code], stdin=theirs, stderr=theirs, stdout=subprocess.PIPE
        ) as process,
    ):
        os.close(theirs)
        prompt = terminal.readline().decode()
        terminal.write(b"1234\n")
        assert process.stdout.read() == b"1234\n"
    assert prompt.startswith("Enter the code")
    assert '"interactive": true' in prompt


@pytest.mark.parametrize(
    ("section", "why"),
    [
        (program("exit 3"), "sh exited with 3"),
        (program(f"echo {SECRET}"), "did not print an ExecCredential"),
        (program(f"echo '{credential({'token': SECRET}, 'v0')}'"), "an apiVersion other than"),
        (program(f"echo '{credential({'clientKeyData': SECRET})}'"), "neither a token nor"),
        (program(f"echo '{credential({})}'"), "neither a token nor"),
        (program("true", interactiveMode="Always"), "requires a terminal"),
        (program("", command="no-such-login", installHint="see the wiki"), "is not installed: see the wiki"),
        ({"command": "true"}, "has no apiVersion"),
    ],
)
def test_a_failed_login_program_raises_an_error_with_the_cause_but_not_its_output(section, why):
    """The login program is a kubeconfig's `exec` plugin, whose output may contain a token."""
    with pytest.raises(ConfigException, match=why) as raised:
        asyncio.run(run_exec_plugin(section))
    assert SECRET not in str(raised.value)


def test_cancelling_the_wait_for_a_login_program_kills_the_program(tmp_path):
    """A manager abandons a token renewal after a timeout, and must not accumulate hanging programs."""
    file = tmp_path / "pid"

    async def give_up():
        running = asyncio.create_task(run_exec_plugin(program(f"echo $$ > {file}; exec sleep 600")))
        while not (file.exists() and file.read_text()):
            assert not running.done()
            await asyncio.sleep(0.01)
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)

    asyncio.run(give_up())
    with pytest.raises(ProcessLookupError):
        os.kill(int(file.read_text()), 0)
