"""Documents as people write them: alternative spellings, and valid values that are probably mistakes."""

from datetime import UTC, datetime, timedelta

import pytest
from tests.core.documents.cluster_cases import SPELLED, B
from tests.core.documents.samples import document, restore_document

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore


def parsed(changes):
    """Parse the sample document with these changes."""
    return parse_cluster(document(changes), strict=True)


@pytest.mark.parametrize(("spelled", "plain"), SPELLED, ids=str)
def test_sizes_with_units_and_enums_in_any_case_parse_like_the_canonical_form(spelled, plain):
    assert parsed(spelled) == parsed(plain)


def test_documents_accept_durations_in_days_and_times_written_as_in_a_key():
    cluster = parsed({f"{B}.schedule": "@every 1d", f"{B}.retention": {"maxAge": "30d"}})
    assert (cluster.schedule.every_seconds, cluster.spec.backup.policy.max_age) == (
        86_400,
        timedelta(days=30),
    )
    restore = parse_restore(
        restore_document({"spec.source": {"before": "2026-11-22T02-03-04Z"}}), strict=True
    )
    assert restore.spec.source.before == datetime(2026, 11, 22, 2, 3, 4, tzinfo=UTC)


COPY = {"schedule": "@weekly", "maxAge": "2d", "target": {"bucket": "second"}}


@pytest.mark.parametrize(
    ("changes", "path", "part"),
    [
        ({"spec.pause": True}, "spec.pause", 'Did you mean "spec.paused"?'),
        ({"spec.Paused": True}, "spec.Paused", 'spec.paused"?'),
        ({"spec.backups": {}}, "spec.backups", 'spec.backup"?'),
        ({"spec.bakcup": {}}, "spec.bakcup", 'spec.backup"?'),
        ({"metadata.namespce": "a"}, "metadata.namespce", 'metadata.namespace"?'),
        ({"spec.selfInit.oidc.enable": True}, "spec.selfInit.oidc.enable", 'oidc.enabled"?'),
        ({"spec.retention": {"maxCount": 3}}, "spec.retention", 'spec.backup.retention"?'),
        ({"spec.suspend": True}, "spec.suspend", 'spec.backup.suspend"?'),
        ({"namespace": "a"}, "namespace", 'metadata.namespace"?'),
        ({f"{B}.retention": {"maxAge": "1m"}}, f"{B}.retention.maxAge", "m means minutes"),
        ({f"{B}.retentionPolicy": {"maxAge": "23h"}}, f"{B}.retentionPolicy.maxAge", "interval of 24h"),
        ({f"{B}.retention": {"preUpgrade": {"maxAge": "6m"}}}, f"{B}.retention.preUpgrade.maxAge", "minutes"),
        ({f"{B}.copy": COPY}, f"{B}.copy.maxAge", "may never be copied"),
    ],
    ids=str,
)
def test_a_misspelled_or_misplaced_field_or_a_very_short_max_age_gives_a_warning(changes, path, part):
    """The document stays valid. A `maxAge` is too short if it is less than the schedule's interval."""
    [warning] = parsed({f"{B}.schedule": "@daily", **changes}).warnings
    assert warning.path == path
    assert part in warning.expected


OF_OTHERS = {
    "metadata": "labels generateName resourceVersion deletionTimestamp finalizers ownerReferences selfLink",
    "spec": "version image tls storage service ingress gateway configuration audit plugins telemetry unseal"
    " maintenance readReplicas resources serviceAccount podMetadata initContainer imageVerification runtime",
    "spec.network": "ingressRules apiServerCIDR dnsNamespace",
    "spec.selfInit": "enabled requests",
    "spec.upgrade": "strategy image jwtAuthRole",
}


def test_other_programs_fields_and_a_max_age_of_one_interval_give_no_warning():
    others = {f"{part}.{name}": "x" for part, names in OF_OTHERS.items() for name in names.split()}
    assert (
        parsed({**others, f"{B}.schedule": "0 2 * * 1-5", f"{B}.retention": {"maxAge": "1d"}}).warnings == ()
    )
