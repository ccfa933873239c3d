"""A restore with --to leaves safety backups of other servers in the cluster's folder."""

from tests.cli.world import DAY, FIRST, RECORDS, receipt_of

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, backup_key, receipt_key
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.compare import StoredSnapshot
from bao_backup.flows.restore.find_out import _read_restore_changes
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.progress import LogReporter


def add_safety_backup(world, day, node):
    """Store a safety backup of this node, with a policy that is named after the node."""
    taken = FIRST + day * DAY
    key = backup_key("default/prod", taken, f"{day:08x}", PRE_RESTORE_KIND)
    records = (*RECORDS, (f"sys/policy/of-{node}".encode(), b"-"))
    body = b"".join(build_archive(records, servers=[Server(id=node, address=f"{node}:8201")]))
    (world.target / key).write_bytes(body)
    (world.target / receipt_key(key)).write_bytes(receipt_of(key, body, taken))


def test_find_out_without_former_compares_with_the_newest_safety_backup_of_the_same_nodes(world):
    """Safety backups of other nodes are skipped. If the Raft members are unknown, the newest one is used.

    The choice matters because the policies that the restore changed are used to check the standbys.
    """
    key = world.add(0)
    add_safety_backup(world, 1, "own")
    add_safety_backup(world, 2, "trial")
    store = open_store(parse_target_url(world.target.as_uri()), {})
    context = RunContext(SystemClock(), Cancellation(SystemClock()), LogReporter())
    backup = StoredSnapshot(store, store.head(key))
    for members, policy in ((["own:8201"], "of-own"), (["trial:8201"], "of-trial"), (None, "of-trial")):
        assert _read_restore_changes(backup, None, store, key, members, context).policies == {policy}
    assert _read_restore_changes(backup, None, store, key, ["third:8201"], context) is None
