"""The steps that remain after a restore into new servers has failed."""

import re
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace
from tests.core.restore.test_compatibility import CONTENTS, LEADER

from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.restore.init_outcome import (
    InitStage,
    JoinState,
    explain_init_failure,
    remaining_init_steps,
)
from bao_backup.core.restore.initialization import InitProposal
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.storage.objects import Stored
from bao_backup.terminal.output import print_error

JOINS = JoinState(("https://a:8200",))
PROPOSAL = InitProposal(
    namespace="default",
    name="vault",
    leader=LEADER,
    nodes=(),
    seal=Seal(type="shamir", shares=3, threshold=2),
    stored=Stored(key="a.snap", size=1, modified=datetime(2026, 11, 22, tzinfo=UTC)),
    location="a.snap",
    contents=CONTENTS,
    new_nodes=tuple(
        NodeStatus(address=f"https://{host}:8200", state=NodeState.NOT_INITIALISED) for host in "abc"
    ),
)


@pytest.mark.parametrize(
    ("stage", "exit_code", "commands"),
    [(InitStage.SENT, 9, 5), (InitStage.RESTORED, 7, 5), (InitStage.SERVING, 7, 4)],
)
def test_a_failed_init_prints_each_remaining_bao_command_on_its_own_line(capsys, stage, exit_code, commands):
    """`restore --init` is interrupted.

    The error's message, meant for the result and the API, has them all too.
    """
    error = explain_init_failure(InterruptedRunError("restore", "interrupted"), stage, PROPOSAL, JOINS)
    assert print_error(error) == exit_code
    counts = [line.count("`bao operator") for line in capsys.readouterr().err.splitlines()]
    assert (max(counts), sum(counts), error.message.count("`bao operator")) == (1, commands, commands)
    # A cluster from before Vault 1.3 stops at this stage, and accepts its keys only after a restart.
    assert ("restart" in error.hint) == (stage is InitStage.SENT)


@pytest.mark.parametrize(
    ("ips", "flags"),
    [
        (["192.0.2.1"], ["-address=https://all:8200"]),
        (
            ["192.0.2.1", "2001:db8::2"],
            [
                "-address=https://192.0.2.1:8200 -tls-server-name=all",
                "'-address=https://[2001:db8::2]:8200' -tls-server-name=all",
            ],
        ),
    ],
)
def test_unseal_commands_address_nodes_by_ip_when_they_share_a_host_name(ips, flags):
    """With the shared name, the unseal keys could reach any of the nodes."""
    nodes = tuple(
        NodeStatus(address="https://all:8200", ip=ip, state=NodeState.NOT_INITIALISED) for ip in ips
    )
    steps = remaining_init_steps(replace(PROPOSAL, new_nodes=nodes), JOINS, sealed=True, waiting=nodes[1:])
    assert re.findall("`bao operator unseal (.*?) -namespace=/`", " ".join(steps)) == flags
