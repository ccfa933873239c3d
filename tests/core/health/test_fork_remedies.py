"""The remedies for a fork, for a loss in the same backup, and for the outage that may precede them."""

import re
from datetime import UTC, datetime

import pytest

from bao_backup.cli.remedies import RemedyCompleter
from bao_backup.core.health.finding import Code, failure_finding, observed_finding
from bao_backup.core.notify.ledger import build_notice
from bao_backup.core.notify.message import Message, MessageKind

NOW = datetime(2026, 11, 24, 3, tzinfo=UTC)
EARLIER = "2026-11-23T02-00-00Z-5c7ad90e.snap.age"
MARKED = "2026-11-24T02-00-00Z-3879de12.snap.age"
LATER = "2026-11-25T02-00-00Z-0a1b2c3d.snap.age"
FORK = f"in the target primary, {MARKED} has forked: its Raft index 40 is behind 100 in {EARLIER}"
NO_LEADER = failure_finding(Code.BACKUP_FAILING, NOW, "backup", "NoLeader", "https://vault:8200: sealed")


def commands(finding):
    """Return the commands in the remedy, in their order."""
    return re.findall(r"bao-backup (\w+(?: [0-9a-f]{8})*)", finding.remedy)


def fork_finding(message=FORK):
    return observed_finding(Code.CLUSTER_FORKED, NOW, message, "", [message])


def loss_finding(name, previous, cause=""):
    """Return the finding for a loss in the backup `name`, while `FORK` is not accepted."""
    return observed_finding(
        Code.INVENTORY_DROPPED, NOW, f"{name} has shrunk since {previous}{cause}", "", [FORK]
    )


@pytest.mark.parametrize(
    "message",
    [FORK, FORK[:-10] + "…", f"{MARKED} has forked: its record cannot be read"],
    ids=["complete", "truncated", "unreadable mark"],
)
def test_a_forks_remedy_accepts_the_marked_backup(message):
    finding = fork_finding(message)
    assert (commands(finding), finding.causes) == (["accept 3879de12"], (MARKED,))


@pytest.mark.parametrize("cause", ["", "; the likely cause is the restore of x at noon"])
@pytest.mark.parametrize("name", [MARKED, MARKED.removesuffix(".age")])
def test_a_loss_in_a_forked_backup_points_to_the_fork_instead_of_accept(name, cause):
    """`accept` would clear both marks. The loss may be reported by a target that does not encrypt."""
    finding = loss_finding(name, EARLIER, cause)
    assert (commands(finding), finding.causes) == (["diff 5c7ad90e 3879de12"], (name,))
    assert Code.CLUSTER_FORKED in finding.remedy


@pytest.mark.parametrize(("name", "expected"), [(EARLIER, "accept 5c7ad90e"), (LATER, "accept 0a1b2c3d")])
def test_a_loss_in_another_backup_than_the_forked_one_keeps_its_accept(name, expected):
    assert commands(loss_finding(name, "2026-11-01T02-00-00Z-00000001.snap"))[-1] == expected


def test_the_remedy_for_no_leader_advises_a_pin_but_prints_no_command():
    """Pasted after the recovery, `pin latest` would pin the stale backup."""
    assert "pin the last backup" in NO_LEADER.remedy
    assert '"Most servers are gone"' in NO_LEADER.remedy
    assert commands(NO_LEADER) == []


@pytest.mark.parametrize(
    "findings",
    [[NO_LEADER], [fork_finding()], [fork_finding(), loss_finding(MARKED, EARLIER)]],
    ids=["no leader", "fork", "fork and loss"],
)
def test_a_notification_of_1024_characters_keeps_the_completed_remedy_and_the_link(findings):
    """That is the limit of Pushover, for example."""
    cluster = "production-secrets/openbao-primary"
    page = "https://backups.platform.example.com/"
    options = {"--config": "/etc/bao-backup/clusters.yaml", "--secrets": "/etc/bao-backup/secrets"}
    completed = RemedyCompleter.for_manager(options).complete_findings(findings, cluster)
    notices = tuple(build_notice(cluster, finding) for finding in completed)
    source = "serve on backup-1.platform.example.com"
    message = Message(id="1", kind=MessageKind.FINDINGS, time=NOW, source=source, notices=notices, page=page)
    _, text = message.render(fits=lambda _, text: len(text) <= 1024)
    assert completed[0].remedy in text
    assert page in text
