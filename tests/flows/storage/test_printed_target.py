"""A run in a pod prints commands without its role, which no person can assume. A local run keeps it."""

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
    """The warning of a backup that shrank."""
    site.run()
    rewrite(site, EARLIER, inventory=holding(40))
    rewrite(site, KEY, inventory=holding(3))
    receipt = decode_receipt(site.body(receipt_key(KEY)), KEY)
    watch = InventoryWatch(site.store, PREFIX, 50)
    watch.compare(receipt)
    return "\n".join(watch.describe_loss(replace(SETTINGS, target=TARGET), receipt, ""))


def backup(site, key=EARLIER):
    """A command in the hint about an unreadable backup."""
    source = SnapshotSource(site.store, site.store.head(key), site.context, recorder=DamageRecorder(TARGET))
    return source.command("verify", key)


def foreign_snapshot(site):
    """The same, outside any cluster's folder."""
    site.store.create("theirs.snap", b"packed")
    return backup(site, "theirs.snap")


@pytest.mark.parametrize("message", [loss, backup, foreign_snapshot])
def test_only_a_local_run_prints_its_role(message, monkeypatch):
    """The target's other options stay."""

    def printed():
        target = parse_target_url(*shlex.split(re.search(r"--target (\S+)", message(Site()))[1]))
        return target.region, target.role_arn

    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    assert printed() == (TARGET.region, TARGET.role_arn)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    assert printed() == (TARGET.region, "")
