"""Whether an `encryption` in the last client-side apply was pruned, or removed on purpose.

`tests/cluster/crds/test_encryption.py` covers `managedFields`, which a real API server writes.
"""

import json

import pytest
from tests.adapters.kubernetes.cache.test_cluster import body
from tests.core.documents.samples import document

from bao_backup.adapters.kubernetes.api.objects import LAST_APPLIED
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.core.documents.encryption_requests import unmet_requests

ENCRYPTION = {"recipients": ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"]}
RIGHT, MISPLACED = "spec.backup.target.encryption", "spec.backup.encryption"
OUR_STATUS = {"observedGeneration": 3}
REJECTION = {
    "type": "DocumentValid",
    "status": "False",
    "reason": "InvalidDocument",
    "message": "",
    "lastTransitionTime": "2026-11-22T02:00:00Z",
}
REJECTED = OUR_STATUS | {"conditions": [REJECTION]}
CONNECTION = {"spec.connection.addresses": ["https://bao:8200"]}


@pytest.mark.parametrize(
    ("path", "stored", "generation", "status", "is_unmet"),
    [
        pytest.param(MISPLACED, {}, 3, OUR_STATUS, True, id="misplaced"),
        pytest.param(RIGHT, {RIGHT: ENCRYPTION}, 1, {}, False, id="stored"),
        pytest.param(RIGHT, {}, 3, {}, True, id="operator's CRD, before the first status"),
        pytest.param(RIGHT, {}, 3, {"consecutiveFailures": 1}, True, id="operator's CRD"),
        pytest.param(RIGHT, {}, 1, OUR_STATUS, True, id="never changed"),
        pytest.param(RIGHT, {}, 3, REJECTED, True, id="CRD replaced, but not applied again"),
        pytest.param(RIGHT, {}, 4, REJECTED, False, id="patched after a rejection"),
        pytest.param(RIGHT, {}, 3, OUR_STATUS, False, id="patched"),
        pytest.param(RIGHT, CONNECTION, 3, {}, False, id="patched before the first status"),
    ],
)
def test_an_applied_encryption_counts_unless_a_patch_may_have_removed_it(
    path, stored, generation, status, is_unmet
):
    applied = json.dumps(document({path: ENCRYPTION}))
    sent = body(stored, status={"backup": status}, annotations={LAST_APPLIED: applied})
    sent["metadata"]["generation"] = generation
    cached = CachedCluster.from_json(sent)
    target = cached.read_document()[0].spec.backup.target
    assert [problem.path for problem in unmet_requests(target, cached.stray_encryption)] == [path] * is_unmet


@pytest.mark.parametrize(
    "text", ["recipients", '["recipients"]', '{"a":' * 900 + '"recipients"' + "}" * 900], ids=len
)
def test_a_last_apply_that_is_no_document_is_ignored(text):
    assert CachedCluster.from_json(body(annotations={LAST_APPLIED: text})).stray_encryption == ()
