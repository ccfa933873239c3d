"""A run's ServiceAccount and NetworkPolicy are created once, and corrected if they differ.

Others' objects stay.
"""

from __future__ import annotations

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
#: The one request of a later run.
READ = ("GET", "networkpolicies")


class Site:
    """An API, and a manager's parts of runs."""

    def __init__(self) -> None:
        self.server = ApiInMemory()
        self.clock = HandClock()

    def ensure(self, *calls: Callable[[JobPrerequisites], Awaitable[None]]) -> list[tuple[str, str]]:
        """The requests of one manager for these calls."""
        before = len(self.server.requests)

        async def whole() -> None:
            async with served(self.server.handle) as url, client_of(url) as api:
                parts = JobPrerequisites(api, self.clock)
                for call in calls:
                    await call(parts)

        asyncio.run(whole())
        return self.server.request_summaries()[before:]

    def account(self) -> Json:
        """The present ServiceAccount."""
        assert ACCOUNT is not None
        found = self.server.find(SERVICE_ACCOUNTS, NAMESPACE, ACCOUNT["metadata"]["name"])
        assert found is not None
        return found

    def change_account(self, **metadata: Any) -> None:
        """Change the ServiceAccount like another program."""
        body = self.account()
        self.server.put(SERVICE_ACCOUNTS, body | {"metadata": body["metadata"] | metadata})


def of(objects: RunObjects = OBJECTS, uid: str = "u-1") -> Callable[[JobPrerequisites], Awaitable[None]]:
    """Make sure of these."""
    return lambda parts: parts.ensure(uid, NAMESPACE, objects)


def changed() -> RunObjects:
    """Other parts, of the same names."""
    account = deepcopy(OBJECTS.service_account)
    assert account is not None
    account["metadata"]["annotations"] = {"example.com/role": "backup"}
    return OBJECTS._replace(service_account=account)


def test_they_are_made_once() -> None:
    """Later runs only read the policy."""
    site = Site()
    assert site.ensure(of(), of(), of()) == [*MADE, READ, READ]
    assert ACCOUNT is not None
    assert site.account()["metadata"].items() >= ACCOUNT["metadata"].items()


def test_they_are_made_sure_of_by_each_cluster() -> None:
    """Each has its own."""
    assert Site().ensure(of(uid="u-1"), of(uid="u-2"), of(uid="u-1")) == [*MADE, *LOOKED_AT, READ]


def test_a_manager_that_starts_anew_looks_once() -> None:
    """Correct objects are not written, even if others added something."""
    site = Site()
    site.ensure(of())
    labels = site.account()["metadata"]["labels"] | {"team": "a"}
    site.change_account(labels=labels, annotations={"note": "b"})
    assert site.ensure(of(), of()) == [*LOOKED_AT, READ]


def test_what_is_empty_need_not_be_there() -> None:
    """The API server does not store empty fields, such as an empty list of incoming rules."""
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
def test_a_policy_that_was_opened_or_deleted_is_there_before_the_next_job(opened: Json | None) -> None:
    """Also by a rule for everything, or by a selector that the run's pod does not match."""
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


def test_what_differs_is_corrected() -> None:
    """Changes of the document and of others are corrected. Additions stay."""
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


def test_an_identity_that_is_not_wanted_any_more_is_taken_away() -> None:
    """Otherwise its role would be used instead of the present one."""
    site = Site()
    site.ensure(of())
    site.change_account(annotations={"note": "b", "eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/old"})
    assert ("PATCH", "serviceaccounts") in site.ensure(of())
    assert site.account()["metadata"]["annotations"] == {"note": "b"}


@pytest.mark.parametrize("labels", [{}, {MANAGED_BY: "other"}, None])
def test_another_ones_is_left_alone(labels: Json | None) -> None:
    """Runs use it unchanged."""
    site = Site()
    site.ensure(of())
    site.change_account(labels=labels)
    assert "PATCH" not in dict(site.ensure(of(changed())))
    assert site.account()["metadata"].get("annotations") is None


def test_one_that_another_took_over_meanwhile_is_left_alone() -> None:
    """It was ours when it was read, and is not when it is corrected."""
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
def test_a_policy_that_others_change_meanwhile_is_read_again(changes: int, fails: bool) -> None:
    """A selector that is added during the correction is removed, too, with a limited number of attempts."""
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


def test_what_there_is_not_is_not_made() -> None:
    """Nothing is created if `jobTemplate` names an account, or if policies are switched off."""
    assert Site().ensure(of(OBJECTS._replace(service_account=None))) == MADE[1:]
    assert Site().ensure(of(OBJECTS._replace(network_policy=None))) == MADE[:1]
    assert Site().ensure(of(RunObjects(None, None, OBJECTS.job))) == []


def test_they_are_looked_at_again_after_a_while() -> None:
    """Somebody may have deleted them."""
    site = Site()

    async def later(_: JobPrerequisites) -> None:
        assert ACCOUNT is not None
        site.server.remove(SERVICE_ACCOUNTS, NAMESPACE, ACCOUNT["metadata"]["name"])
        site.clock.advance(ACCOUNT_RESYNC_SECONDS)

    assert site.ensure(of(), later, of()) == [*MADE, MADE[0], *LOOKED_AT[2:]]
    assert site.account()


def test_after_a_failure_they_are_looked_at_again() -> None:
    """One of them may have caused the failure."""

    async def failed(parts: JobPrerequisites) -> None:
        parts.invalidate("u-1")

    assert Site().ensure(of(), failed, of()) == [*MADE, *LOOKED_AT]


def test_what_could_not_be_made_is_tried_again() -> None:
    """The caller gets the error, and the next call tries again."""
    site = Site()

    async def refused(parts: JobPrerequisites) -> None:
        site.server.inject_fault = refuse_policies
        with pytest.raises(KubernetesError):
            await parts.ensure("u-1", NAMESPACE, OBJECTS)
        site.server.inject_fault = allow

    assert site.ensure(refused, of()) == [*MADE, *LOOKED_AT[:2], MADE[1]]


async def refuse_policies(request: ApiRequest) -> Answer | None:
    """No right to it."""
    return (403, failure(403)) if request.resource == NETWORK_POLICIES[1] else None


async def allow(_: ApiRequest) -> Answer | None:
    """As usual."""
    return None
