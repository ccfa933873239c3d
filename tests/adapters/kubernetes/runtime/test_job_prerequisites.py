"""A run's ServiceAccount and NetworkPolicy are created once, and corrected if they differ.

Objects that belong to others are left unchanged.
"""

import asyncio
from collections.abc import Awaitable, Callable
from copy import deepcopy
from typing import Any

import pytest
from tests.adapters.kubernetes.api.in_memory import Answer, ApiInMemory, client_of, served
from tests.adapters.kubernetes.manifests.expected import objects_of
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import NETWORK_POLICIES, SERVICE_ACCOUNTS
from bao_backup.adapters.kubernetes.api.objects import MANAGED_BY
from bao_backup.adapters.kubernetes.manifests import RunObjects
from bao_backup.adapters.kubernetes.runtime.job_prerequisites import (
    ACCOUNT_RESYNC_SECONDS,
    MAX_UPDATE_ATTEMPTS,
    JobPrerequisites,
)
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesError

Json = dict[str, Any]
OBJECTS = objects_of("managed")
ACCOUNT, POLICY = OBJECTS.service_account, OBJECTS.network_policy
assert ACCOUNT is not None
assert POLICY is not None
NAMESPACE: str = ACCOUNT["metadata"]["namespace"]
MADE = [("POST", "serviceaccounts"), ("POST", "networkpolicies")]
LOOKED_AT = [
    ("POST", "serviceaccounts"),
    ("GET", "serviceaccounts"),
    ("POST", "networkpolicies"),
    ("GET", "networkpolicies"),
]
#: The only request that a later run causes.
READ = ("GET", "networkpolicies")


class Site:
    """An in-memory API and a clock, for testing `JobPrerequisites`."""

    def __init__(self) -> None:
        self.server = ApiInMemory()
        self.clock = HandClock()

    def ensure(self, *calls: Callable[[JobPrerequisites], Awaitable[None]]) -> list[tuple[str, str]]:
        """Make these calls on a new `JobPrerequisites`, like a new manager, and return the requests sent."""
        before = len(self.server.requests)

        async def whole() -> None:
            async with served(self.server.handle) as url, client_of(url) as api:
                parts = JobPrerequisites(api, self.clock)
                for call in calls:
                    await call(parts)

        asyncio.run(whole())
        return self.server.request_summaries()[before:]

    def account(self) -> Json:
        """Return the ServiceAccount as the API server stores it."""
        assert ACCOUNT is not None
        found = self.server.find(SERVICE_ACCOUNTS, NAMESPACE, ACCOUNT["metadata"]["name"])
        assert found is not None
        return found

    def change_account(self, **metadata: Any) -> None:
        """Change the ServiceAccount's metadata as another program would."""
        body = self.account()
        self.server.put(SERVICE_ACCOUNTS, body | {"metadata": body["metadata"] | metadata})


def of(objects: RunObjects = OBJECTS, uid: str = "u-1") -> Callable[[JobPrerequisites], Awaitable[None]]:
    """Return a call that ensures that these objects exist for the cluster `uid`."""
    return lambda parts: parts.ensure(uid, NAMESPACE, objects)


def changed() -> RunObjects:
    """Return the same objects, with an annotation added to the ServiceAccount."""
    account = deepcopy(OBJECTS.service_account)
    assert account is not None
    account["metadata"]["annotations"] = {"example.com/role": "backup"}
    return OBJECTS._replace(service_account=account)


def test_account_and_policy_are_created_once_and_later_runs_only_read_the_policy() -> None:
    """These are the ServiceAccount and the NetworkPolicy that a cluster's Jobs need."""
    site = Site()
    assert site.ensure(of(), of(), of()) == [*MADE, READ, READ]
    assert ACCOUNT is not None
    assert site.account()["metadata"].items() >= ACCOUNT["metadata"].items()


def test_account_and_policy_are_checked_separately_for_each_cluster() -> None:
    """Having checked one cluster's ServiceAccount and NetworkPolicy, the manager still checks another's."""
    assert Site().ensure(of(uid="u-1"), of(uid="u-2"), of(uid="u-1")) == [*MADE, *LOOKED_AT, READ]


def test_a_restarted_manager_reads_correct_objects_without_patching_them() -> None:
    """The objects are a run's ServiceAccount and NetworkPolicy.

    Labels and annotations that others added do not count as differences.
    """
    site = Site()
    site.ensure(of())
    labels = site.account()["metadata"]["labels"] | {"team": "a"}
    site.change_account(labels=labels, annotations={"note": "b"})
    assert site.ensure(of(), of()) == [*LOOKED_AT, READ]


def test_a_stored_policy_without_ingress_matches_but_one_with_a_rule_is_patched() -> None:
    """The API server does not store empty fields, such as a NetworkPolicy's empty list of ingress rules."""
    site = Site()
    site.ensure(of())
    assert POLICY is not None
    assert POLICY["spec"]["ingress"] == []
    stored = site.server.find(NETWORK_POLICIES, NAMESPACE, POLICY["metadata"]["name"])
    assert stored is not None
    kept = {name: value for name, value in stored["spec"].items() if name != "ingress"}
    site.server.put(NETWORK_POLICIES, stored | {"spec": kept})
    assert site.ensure(of()) == LOOKED_AT
    site.server.put(NETWORK_POLICIES, stored | {"spec": kept | {"ingress": [{}]}})
    assert site.ensure(of()) == [*LOOKED_AT, ("PATCH", "networkpolicies")]


@pytest.mark.parametrize(
    "opened",
    [
        {"egress": [{}]},
        {"podSelector": {"matchLabels": {"app": "other"}}},
        {"podSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}},
        None,
    ],
)
def test_a_loosened_or_deleted_policy_is_restored_before_the_next_job(opened: Json | None) -> None:
    """An allow-all rule loosens a NetworkPolicy, and so does a selector that misses the run's pod."""
    site = Site()
    assert POLICY is not None
    name, wanted = POLICY["metadata"]["name"], POLICY["spec"]

    async def change(_: JobPrerequisites) -> None:
        stored = site.server.find(NETWORK_POLICIES, NAMESPACE, name)
        assert stored is not None
        if opened is None:
            site.server.remove(NETWORK_POLICIES, NAMESPACE, name)
            return
        spec = stored["spec"] | opened
        if "podSelector" in opened:
            labels = wanted["podSelector"]["matchLabels"] | opened["podSelector"].get("matchLabels", {})
            spec["podSelector"] = opened["podSelector"] | {"matchLabels": labels}
        site.server.put(NETWORK_POLICIES, stored | {"spec": spec})

    mended = ("PATCH", "networkpolicies") if opened is not None else MADE[1]
    assert site.ensure(of(), change, of(), of()) == [*MADE, READ, mended, READ]
    stored = site.server.find(NETWORK_POLICIES, NAMESPACE, name)
    assert stored is not None
    assert stored["spec"] == wanted


def test_a_new_annotation_is_patched_onto_the_account_and_others_annotations_stay() -> None:
    """A run needs a further annotation on its ServiceAccount, which another program has annotated too."""
    site = Site()
    site.ensure(of())
    site.change_account(annotations={"note": "b"})
    assert site.ensure(of(), of(changed())) == [
        *LOOKED_AT,
        ("POST", "serviceaccounts"),
        ("GET", "serviceaccounts"),
        ("PATCH", "serviceaccounts"),
        ("POST", "networkpolicies"),
        ("GET", "networkpolicies"),
    ]
    assert site.account()["metadata"]["annotations"] == {"note": "b", "example.com/role": "backup"}


def test_an_identity_annotation_that_is_not_wanted_is_removed_from_the_account() -> None:
    """Otherwise runs with this ServiceAccount would use the old cloud role instead of the current one."""
    site = Site()
    site.ensure(of())
    site.change_account(annotations={"note": "b", "eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/old"})
    assert ("PATCH", "serviceaccounts") in site.ensure(of())
    assert site.account()["metadata"]["annotations"] == {"note": "b"}


@pytest.mark.parametrize("labels", [{}, {MANAGED_BY: "other"}, None])
def test_an_account_without_our_managed_by_label_is_not_patched(labels: Json | None) -> None:
    """The ServiceAccount belongs to someone else, so it does not get the annotation that the run wants."""
    site = Site()
    site.ensure(of())
    site.change_account(labels=labels)
    assert "PATCH" not in dict(site.ensure(of(changed())))
    assert site.account()["metadata"].get("annotations") is None


def test_a_service_account_taken_over_between_our_read_and_patch_is_left_unchanged() -> None:
    site = Site()
    site.ensure(of())

    async def take_over(request: ApiRequest) -> Answer | None:
        if (request.method, request.resource) == ("PATCH", "serviceaccounts"):
            site.change_account(labels={MANAGED_BY: "other"})
        return None

    site.server.inject_fault = take_over
    requests = site.ensure(of(changed()))
    assert requests.count(("PATCH", "serviceaccounts")) == 1
    assert site.account()["metadata"]["labels"] == {MANAGED_BY: "other"}
    assert "annotations" not in site.account()["metadata"]


@pytest.mark.parametrize(
    ("changes", "fails"), [(MAX_UPDATE_ATTEMPTS - 1, False), (MAX_UPDATE_ATTEMPTS, True)]
)
def test_a_network_policy_patch_is_retried_on_conflict_until_the_attempt_limit(
    changes: int, fails: bool
) -> None:
    """A selector that someone adds during the correction is removed, too. At the limit, the call raises."""
    site = Site()
    site.ensure(of())
    assert POLICY is not None
    name, left = POLICY["metadata"]["name"], [changes]

    def add_selector() -> None:
        stored = site.server.find(NETWORK_POLICIES, NAMESPACE, name)
        assert stored is not None
        labels = stored["spec"]["podSelector"]["matchLabels"] | {f"added-{left[0]}": "x"}
        site.server.put(
            NETWORK_POLICIES, stored | {"spec": stored["spec"] | {"podSelector": {"matchLabels": labels}}}
        )

    async def change(request: ApiRequest) -> Answer | None:
        if (request.method, request.resource) == ("PATCH", "networkpolicies") and left[0]:
            add_selector()
            left[0] -= 1
        return None

    add_selector()
    site.server.inject_fault = change
    if fails:
        with pytest.raises(KubernetesConflictError):
            site.ensure(of())
        return
    site.ensure(of())
    stored = site.server.find(NETWORK_POLICIES, NAMESPACE, name)
    assert stored is not None
    assert stored["spec"] == POLICY["spec"]


def test_an_account_or_policy_that_the_run_does_not_have_is_not_created() -> None:
    """A run has no account of its own if `jobTemplate` names one, and no policy if policies are disabled."""
    assert Site().ensure(of(OBJECTS._replace(service_account=None))) == MADE[1:]
    assert Site().ensure(of(OBJECTS._replace(network_policy=None))) == MADE[:1]
    assert Site().ensure(of(RunObjects(None, None, OBJECTS.job))) == []


def test_a_deleted_service_account_is_recreated_for_a_run_after_the_resync_interval() -> None:
    site = Site()

    async def later(_: JobPrerequisites) -> None:
        assert ACCOUNT is not None
        site.server.remove(SERVICE_ACCOUNTS, NAMESPACE, ACCOUNT["metadata"]["name"])
        site.clock.advance(ACCOUNT_RESYNC_SECONDS)

    assert site.ensure(of(), later, of()) == [*MADE, MADE[0], *LOOKED_AT[2:]]
    assert site.account()


def test_account_and_policy_are_checked_again_after_they_are_invalidated() -> None:
    """A failed run invalidates its ServiceAccount and NetworkPolicy, since either may be the cause.

    Here they are invalidated directly.
    """

    async def failed(parts: JobPrerequisites) -> None:
        parts.invalidate("u-1")

    assert Site().ensure(of(), failed, of()) == [*MADE, *LOOKED_AT]


def test_a_refused_network_policy_creation_raises_and_is_retried_by_the_next_call() -> None:
    site = Site()

    async def refused(parts: JobPrerequisites) -> None:
        site.server.inject_fault = refuse_policies
        with pytest.raises(KubernetesError):
            await parts.ensure("u-1", NAMESPACE, OBJECTS)
        site.server.inject_fault = allow

    assert site.ensure(refused, of()) == [*MADE, *LOOKED_AT[:2], MADE[1]]


async def refuse_policies(request: ApiRequest) -> Answer | None:
    """Answer requests for NetworkPolicies with 403."""
    return (403, failure(403)) if request.resource == NETWORK_POLICIES[1] else None


async def allow(_: ApiRequest) -> Answer | None:
    """Let every request through."""
    return None
