"""Commands printed in a pod omit the pod's role, which no user can assume. A local run keeps the role."""

import re
import shlex

import pytest
from msgspec.structs import replace
from tests.executor.runs import SETTINGS
from tests.flows.retention.test_inventory_watch import holding
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import EARLIER, KEY, PREFIX, Site

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.verify.source import DamageRecorder, SnapshotSource

TARGET = parse_target_url("s3://backups?region=eu-west-1&roleArn=arn:aws:iam::111122223333:role/pods")


def loss(site):
    """Return the warning about a backup that shrank."""
    site.run()
    rewrite(site, EARLIER, inventory=holding(40))
    rewrite(site, KEY, inventory=holding(3))
    receipt = decode_receipt(site.body(receipt_key(KEY)), KEY)
    watch = InventoryWatch(site.store, PREFIX, 50)
    watch.compare(receipt)
    return "\n".join(watch.describe_loss(replace(SETTINGS, target=TARGET), receipt, ""))


def backup(site, key=EARLIER):
    """Return the command from the hint about an unreadable backup."""
    source = SnapshotSource(site.store, site.store.head(key), site.context, recorder=DamageRecorder(TARGET))
    return source.command("verify", key)


def foreign_snapshot(site):
    """Return that command for a snapshot outside any cluster's folder."""
    site.store.create("theirs.snap", b"packed")
    return backup(site, "theirs.snap")


@pytest.mark.parametrize("message", [loss, backup, foreign_snapshot])
def test_a_printed_command_omits_the_role_arn_in_a_pod_but_keeps_it_in_a_local_run(message, monkeypatch):
    """A user cannot assume the pod's role. The target's region is kept in both cases."""

    def printed():
        target = parse_target_url(*shlex.split(re.search(r"--target (\S+)", message(Site()))[1]))
        return target.region, target.role_arn

    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    assert printed() == (TARGET.region, TARGET.role_arn)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    assert printed() == (TARGET.region, "")
