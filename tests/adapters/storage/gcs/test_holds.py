"""A permanent pin sets a temporary hold on Google Cloud Storage. fake-gcs-server has no holds."""

import json
from datetime import UTC, datetime

import pytest
from tests.adapters.storage.targets import target_with
from tests.harness.http_server import HttpResponse, HttpServer, json_response
from tests.harness.storage.gcs_identities import AccountKey

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError
from bao_backup.core.storage.providers import Provider
from bao_backup.flows.retention.pins import delete_mark


@pytest.mark.parametrize("held", [False, True], ids=["free", "held by somebody"])
def test_only_a_permanent_pin_sets_a_hold_and_unpinning_keeps_someone_elses_hold(held):
    """On Google Cloud Storage, `exempt` implements a pin as the object's temporary hold."""
    resource, key = {"temporaryHold": held}, AccountKey()

    def answer(request):
        assert request.target == "/storage/v1/b/bucket/o/a%2Fb.snap"
        if request.method == "PATCH":
            scope = key.claims(request.headers["authorization"].removeprefix("Bearer "))["scope"]
            if not scope.endswith("/devstorage.full_control"):
                return json_response(403, {"error": {"message": "Provided scope(s) are not authorized"}})
            resource.update(json.loads(request.body))
        return json_response(200, resource)

    with HttpServer(answer) as service:
        target = target_with(Provider.GCS, bucket="bucket", endpoint=service.url)
        store = open_store(target, {"credentials.json": key.file})
        for until, exempt, holds in (
            (datetime(2099, 1, 1, tzinfo=UTC), False, held),
            (FOREVER, True, True),
            (None, True, held),
        ):
            assert (store.exempt("a/b.snap", until), resource["temporaryHold"]) == (exempt, holds)


def test_delete_mark_releases_the_hold_that_a_pin_set_and_then_deletes_the_mark():
    """On Google Cloud Storage, a pin sets a temporary hold, which blocks deletion.

    The release matters, since a damage mark may have to be cleared on a pinned backup.
    """
    resource, deleted = {"temporaryHold": False}, []

    def answer(request):
        if request.method == "DELETE":
            if resource["temporaryHold"]:
                return HttpResponse(403, "<Error><Code>ObjectUnderActiveHold</Code></Error>")
            deleted.append(request.path)
            return HttpResponse(204)
        resource.update(json.loads(request.body or "{}"))
        return json_response(200, resource)

    with HttpServer(answer) as service:
        target = target_with(Provider.GCS, bucket="bucket", endpoint=service.url)
        store = open_store(target, {"credentials.json": AccountKey().file})
        store.exempt("mark", FOREVER)
        delete_mark(store, "mark")
    assert deleted == ["/bucket/mark"]


@pytest.mark.parametrize("failing_method", ["GET", "PATCH"])
def test_holding_a_missing_object_raises_object_not_found_rather_than_bucket_not_found(failing_method):
    """The hold is a temporary hold on Google Cloud Storage.

    The difference matters, since `pin` skips a receipt that does not exist but fails for a missing bucket.
    """

    def respond(request):
        if request.method != failing_method:
            return json_response(200, {})
        error = {"code": 404, "message": "No such object: bucket/gone", "errors": [{"reason": "notFound"}]}
        return json_response(404, {"error": error})

    with HttpServer(respond) as service:
        target = target_with(Provider.GCS, bucket="bucket", endpoint=service.url)
        store = open_store(target, {"credentials.json": AccountKey().file})
        with pytest.raises(ObjectNotFoundError, match="gone"):
            store.exempt("gone", FOREVER)


def test_a_denied_hold_names_the_storage_objects_update_permission():
    """None of the roles that `policy` prints has this permission."""
    denied = json_response(403, {"error": {"message": "Forbidden", "errors": [{"reason": "forbidden"}]}})
    with HttpServer(
        lambda request: denied if request.method == "PATCH" else json_response(200, {})
    ) as service:
        target = target_with(Provider.GCS, bucket="bucket", endpoint=service.url)
        with pytest.raises(StorageDeniedError) as raised:
            open_store(target, {"credentials.json": AccountKey().file}).exempt("a", FOREVER)
    assert "storage.objects.update" in raised.value.hint
