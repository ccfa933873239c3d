"""A real API server refuses invalid schedules and time zones, but lets objects that have one be updated."""

import copy
import json
from importlib.resources import files

import pytest
from tests.cluster.crds.server import CRDS, DEFINITIONS, collection, with_our_crds
from tests.core.documents.samples import document
from tests.harness.errors import HarnessError
from tests.harness.process import wait_until

pytestmark = pytest.mark.servers


def test_an_invalid_schedule_or_time_zone_is_refused_with_the_expected_format(control_plane):
    """The API server's message names the format. Unusual but valid schedules and time zones are accepted."""
    server = with_our_crds(control_plane)
    for path, value, words in (
        ("spec.backup.schedule", "0 25 * * *", "hour 0-23"),
        ("spec.backup.schedule", "@dayly", "@daily"),
        ("spec.backup.scrub.schedule", "0 2 * * MOM", "SUN-SAT"),
        ("spec.backup.timeZone", "Europe/Berln", "IANA"),
    ):
        assert words in server.wrong_fields(document({path: value}))[path]
    zones = files("tzdata").joinpath("zones").read_text().split()
    for zone, schedule in ((zones[0], "0 2 l * ?"), (zones[-1], "*/90 0-23/2 * jan,DEC 5L,mon#2")):
        assert (
            server.wrong_fields(document({"spec.backup.timeZone": zone, "spec.backup.schedule": schedule}))
            == {}
        )


def test_an_object_stored_with_an_invalid_schedule_can_still_be_updated(control_plane):
    """Labels, status and other fields can change, but the schedule cannot become another invalid one."""
    server = with_our_crds(control_plane)
    wrong = {"spec.backup.schedule": "0 25 * * *", "spec.backup.timeZone": "Europe/Berln"}
    stored = document(wrong | {"metadata.namespace": "default", "metadata.name": "stored"})
    lenient = copy.deepcopy(CRDS[0])
    backup = lenient["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"][
        "backup"
    ]
    for field in ("schedule", "timeZone"):
        del backup["properties"][field]["x-kubernetes-validations"][1:]
    control_plane.replace(DEFINITIONS, lenient)

    def patch(change, *options):
        control_plane.kubectl("patch", "baoc", "stored", "--type=merge", "-p", json.dumps(change), *options)

    try:
        wait_until("the earlier CRD", lambda: server.create(stored, keep=True).status, equals=201, seconds=30)
        with_our_crds(control_plane)
        wait_until("our CRD", lambda: server.create(document(wrong)).status, equals=422, seconds=30)
        patch({"metadata": {"labels": {"team": "a"}}})
        patch({"spec": {"backup": {"suspend": True}}})
        patch({"status": {"backup": {"consecutiveFailures": 1}}}, "--subresource=status")
        with pytest.raises(HarnessError, match="hour 0-23"):
            patch({"spec": {"backup": {"schedule": "0 24 * * *"}}})
    finally:
        control_plane.request("DELETE", f"{collection(stored)}/stored")
