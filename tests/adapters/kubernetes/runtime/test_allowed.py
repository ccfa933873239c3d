"""Documents that ask for more than the installer allows are reported, and get no objects."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.manifests.expected import (
    OPTIONS,
    document_of,
    restore_of,
    run_of,
)
from tests.adapters.kubernetes.runtime.site import NAMESPACE, THE_RUN, Site, cluster

from bao_backup.adapters.kubernetes.api.client import JOBS, NETWORK_POLICIES, SERVICE_ACCOUNTS
from bao_backup.adapters.kubernetes.manifests import restore_objects, run_objects, task_objects
from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.errors.configuration import DocumentError

STRICT = replace(OPTIONS, allowlist=Allowlist())
ATTACK = {"image": "registry.example/attacker:1", "jobTemplate": {"serviceAccountName": "admin"}}


def test_a_document_that_violates_the_allowlist_is_invalid_with_each_fields_path() -> None:
    async def work(site: Site) -> None:
        observed = await site.see()
        assert observed.document is None
        assert [problem.path for problem in observed.problems] == [
            "spec.backup.image",
            "spec.backup.jobTemplate.serviceAccountName",
        ]

    Site(cluster(**ATTACK)).run(work)


def test_starting_a_run_of_a_disallowed_document_creates_no_objects_and_fails_the_run() -> None:
    """The document may have changed since the manager decided to start the run."""

    async def work(site: Site) -> None:
        await site.runtime.start(site.uid, THE_RUN)
        assert [site.server.all(kind) for kind in (JOBS, SERVICE_ACCOUNTS, NETWORK_POLICIES)] == [[], [], []]
        (run,) = (await site.see()).runs
        assert run.result is not None
        assert run.result.reason == "InvalidDocument"

    Site(cluster(**ATTACK)).run(work)


def test_disallowed_egress_rules_are_reported_and_left_out_of_the_network_policy() -> None:
    """The document stays valid, because the OpenBao operator requires such rules."""
    document = cluster()
    document["spec"]["network"] = {"egressRules": [{}]}

    async def work(site: Site) -> None:
        observed = await site.see()
        assert observed.document is not None
        assert observed.disallowed_fields == ("spec.network.egressRules",)
        await site.runtime.start(site.uid, THE_RUN)
        policy = site.server.find(NETWORK_POLICIES, NAMESPACE, "prod-bao-backup")
        assert policy is not None
        assert {} not in policy["spec"]["egress"]

    Site(document).run(work)


def test_building_backup_check_or_restore_objects_for_a_disallowed_document_raises() -> None:
    """A restore is refused whether its own document or the cluster's violates the allowlist."""
    document = document_of("everything")
    makers: tuple[Callable[[], object], ...] = (
        lambda: run_objects(document, run_of(document), STRICT),
        lambda: task_objects(document, "check-1", STRICT),
        lambda: restore_objects(*restore_of("other"), "restore-1", STRICT),
        lambda: restore_objects(restore_of("own")[0], document, "restore-1", STRICT),
    )
    for make in makers:
        with pytest.raises(DocumentError, match="that the installation allows"):
            make()
