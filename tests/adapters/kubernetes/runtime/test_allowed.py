"""Documents that ask for more than the installer allows are reported, and get no objects."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.manifests.expected import (
    OPTIONS,
    document_of,
    restore_of,
    run_of,
)
from tests.adapters.kubernetes.runtime.site import NAMESPACE, RUN, THE_RUN, Site, cluster

from bao_backup.adapters.kubernetes.api.client import JOBS, NETWORK_POLICIES, SERVICE_ACCOUNTS
from bao_backup.adapters.kubernetes.manifests import restore_objects, run_objects, task_objects
from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.errors.configuration import DocumentError

STRICT = replace(OPTIONS, allowlist=Allowlist())
ATTACK = {"image": "registry.example/attacker:1", "jobTemplate": {"serviceAccountName": "admin"}}


def test_the_document_counts_as_wrong() -> None:
    """The problems have the path of each field, and the manager starts no run."""

    async def work(site: Site) -> None:
        observed = await site.see()
        assert observed.document is None
        assert [problem.path for problem in observed.problems] == [
            "spec.backup.image",
            "spec.backup.jobTemplate.serviceAccountName",
        ]

    Site(cluster(**ATTACK)).run(work)


def test_a_run_that_was_decided_on_before_makes_no_object() -> None:
    """The document may have changed since the decision."""

    async def work(site: Site) -> None:
        await site.runtime.start(site.uid, THE_RUN)
        assert [site.server.find(kind, NAMESPACE, RUN) for kind in (JOBS, SERVICE_ACCOUNTS)] == [None, None]
        (run,) = (await site.see()).runs
        assert run.result is not None
        assert run.result.reason == "InvalidDocument"

    Site(cluster(**ATTACK)).run(work)


def test_rules_for_the_network_have_no_effect() -> None:
    """The existing operator requires such rules. They are ignored, and the status says so."""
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


def test_no_function_makes_objects_for_such_a_document() -> None:
    """Neither for a backup, nor for a check, nor for a restore by either document."""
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
