"""The requests to the Kubernetes API, and the error type for each failure."""

import json
from typing import Any

import pytest
from tests.adapters.kubernetes.api.in_memory import ApiInMemory, with_api
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTERS,
    EVENTS,
    EXPIRED_HINT,
    JOBS,
    LEASES,
    MAX_MESSAGE_LENGTH,
    NETWORK_POLICIES,
    PAGE_SIZE,
    PODS,
    RESTORES,
    SERVICE_ACCOUNTS,
    Kind,
    KubernetesApi,
    error_from_response,
    resource_path,
)
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
)

Json = dict[str, Any]
TOKEN = "token-of-the-manager"
DOING = "GET /x in the Kubernetes API"

# --- error translation -------------------------------------------------------------------------

#: Status code, error type, and whether the error is transient.
CODES: list[tuple[int, type[KubernetesError], bool]] = [
    (0, KubernetesError, True),
    (301, KubernetesError, True),
    (400, KubernetesRefusedError, False),
    (401, KubernetesDeniedError, False),
    (403, KubernetesDeniedError, False),
    (404, KubernetesMissingError, False),
    (405, KubernetesRefusedError, False),
    (409, KubernetesConflictError, True),
    (410, KubernetesRefusedError, False),
    (413, KubernetesRefusedError, False),
    (415, KubernetesRefusedError, False),
    (422, KubernetesRefusedError, False),
    (429, KubernetesError, True),
    (500, KubernetesError, True),
    (502, KubernetesError, True),
    (503, KubernetesError, True),
    (504, KubernetesError, True),
]
#: A response body, and the text that the error takes from it. With None, the error gives only the status
#: code.
BODIES: list[tuple[bytes | str | None, str | None]] = [
    (json.dumps(failure(500, "", 'jobs "a" is forbidden')).encode(), 'jobs "a" is forbidden'),
    (json.dumps(failure(500, "", "as a text")), "as a text"),
    (b'{"message": "two\\nlines\\tand \\u001b[31m colour"}', "two lines and [31m colour"),
    (
        b'{"message": "it is invalid", "details": {"causes": [{"field": "spec.a"}, {"field": "spec.b"}]}}',
        "it is invalid (spec.a, spec.b)",
    ),
    (
        b'{"message": "spec.a is invalid", "details": {"causes": [{"field": "spec.a"}, {"reason": "x"}]}}',
        "spec.a is invalid",
    ),
    (b'{"message": "", "details": {"causes": [{"field": "spec.a"}]}}', "(spec.a)"),
    (b"", None),
    (None, None),
    (b"{}", None),
    (b"null", None),
    (b"[]", None),
    (b'{"message": 5}', None),
    (b"<html>a proxy's page</html>", None),
    (b"\xff\xfe", None),
    (b'{"message": "cut off', None),
]


@pytest.mark.parametrize(("code", "kind", "transient"), CODES)
def test_kubernetes_api_status_codes_map_to_error_types_whatever_the_body(
    code: int, kind: type[KubernetesError], transient: bool
) -> None:
    """The message quotes the API server's text, or gives the status code if the body has none."""
    hint = EXPIRED_HINT if code == 401 else kind.default_hint
    for body, server_text in BODIES:
        error = error_from_response(DOING, code, body)
        assert (type(error), error.transient, error.exit_code) == (kind, transient, 1), body
        assert error.message == f"cannot {DOING}: {server_text or f'the API server returned {code}'}; {hint}"


def test_a_long_message_from_the_api_server_is_truncated() -> None:
    """An error message should be one readable line."""
    error = error_from_response(DOING, 422, json.dumps(failure(422, "", "x" * 10_000)).encode())
    assert error.why == "x" * MAX_MESSAGE_LENGTH


# --- paths -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("kind", "path"),
    [
        (CLUSTERS, "/apis/openbao.org/v1alpha1/namespaces/vault/openbaoclusters/a"),
        (RESTORES, "/apis/openbao.org/v1alpha1/namespaces/vault/openbaorestores/a"),
        (JOBS, "/apis/batch/v1/namespaces/vault/jobs/a"),
        (PODS, "/api/v1/namespaces/vault/pods/a"),
        (EVENTS, "/api/v1/namespaces/vault/events/a"),
        (SERVICE_ACCOUNTS, "/api/v1/namespaces/vault/serviceaccounts/a"),
        (NETWORK_POLICIES, "/apis/networking.k8s.io/v1/namespaces/vault/networkpolicies/a"),
        (LEASES, "/apis/coordination.k8s.io/v1/namespaces/vault/leases/a"),
    ],
)
def test_a_kind_maps_to_its_api_path_for_an_object_a_namespace_and_all_namespaces(
    kind: Kind, path: str
) -> None:
    """Eight Kubernetes kinds are checked, including OpenBaoClusters, Jobs, Pods and Leases."""
    assert resource_path(kind, "vault", "a") == path
    assert resource_path(kind, "vault") == path.removesuffix("/a")
    assert resource_path(kind) == path.removesuffix("/a").replace("/namespaces/vault", "")


def test_special_characters_in_names_are_escaped_in_kubernetes_api_paths() -> None:
    assert resource_path(PODS, "a?b", "c d#e") == "/api/v1/namespaces/a%3Fb/pods/c%20d%23e"
    assert resource_path(PODS, "../x", "a/b") == "/api/v1/namespaces/..%2Fx/pods/a%2Fb"


# --- calls -------------------------------------------------------------------------------------


def lease(name: str = "a", **spec: Any) -> Json:
    """Return a Lease with this spec, which stands for an object of any kind."""
    return {"metadata": {"name": name, "namespace": "vault"}, "spec": spec}


def test_create_get_patch_and_replace_send_post_get_a_merge_patch_and_put() -> None:
    """The Kubernetes client sends plain JSON with POST and PUT.

    A patch of the status goes to the `status` subresource.
    """
    server = ApiInMemory()

    async def work(api: KubernetesApi) -> None:
        made = await api.create(LEASES, "vault", lease(a=1, b=2))
        assert made == await api.get(LEASES, "vault", "a")
        changed = await api.patch(LEASES, "vault", "a", {"spec": {"b": None, "c": 3}})
        assert changed["spec"] == {"a": 1, "c": 3}
        with pytest.raises(KubernetesConflictError):
            await api.replace(LEASES, "vault", "a", made)
        replaced = await api.replace(LEASES, "vault", "a", changed | {"spec": {}})
        assert replaced["spec"] == {}
        body = {"spec": {"d": 4}, "status": {"e": 5}}
        assert (await api.patch(LEASES, "vault", "a", body, subresource="status"))["spec"] == {}

    with_api(server, work)
    assert server.request_summaries() == [
        ("POST", "leases"),
        ("GET", "leases"),
        ("PATCH", "leases"),
        ("PUT", "leases"),
        ("PUT", "leases"),
        ("PATCH", "leases/status"),
    ]
    types = {each.method: each.content_type for each in server.requests}
    assert types["PATCH"] == "application/merge-patch+json"
    assert types["POST"] == types["PUT"] == "application/json"


def test_a_patch_with_a_stale_resource_version_raises_a_conflict() -> None:
    """The same patch without a version succeeds.

    Creating an existing object is also a conflict, and reading a missing one raises KubernetesMissingError.
    """

    async def work(api: KubernetesApi) -> None:
        old = (await api.create(LEASES, "vault", lease()))["metadata"]
        await api.patch(LEASES, "vault", "a", {"spec": {"x": 1}})
        version = {"metadata": {"resourceVersion": old["resourceVersion"]}}
        with pytest.raises(KubernetesConflictError):
            await api.patch(LEASES, "vault", "a", version | {"spec": {"x": 2}})
        await api.patch(LEASES, "vault", "a", {"spec": {"x": 2}})
        with pytest.raises(KubernetesConflictError):
            await api.create(LEASES, "vault", lease())
        with pytest.raises(KubernetesMissingError):
            await api.get(LEASES, "vault", "b")

    with_api(ApiInMemory(), work)


@pytest.mark.parametrize("count", [0, 1, PAGE_SIZE, PAGE_SIZE + 1])
def test_a_kubernetes_list_reads_all_pages_and_sends_non_empty_selectors_with_each(count: int) -> None:
    server = ApiInMemory()
    for number in range(count):
        server.put(LEASES, {"metadata": {"name": f"a-{number}", "namespace": "vault", "labels": {"x": "y"}}})
    server.put(LEASES, lease("other"))

    async def work(api: KubernetesApi) -> list[str]:
        found = api.list(LEASES, labelSelector="x=y", fieldSelector="")
        return [each["metadata"]["name"] async for each in found]

    assert sorted(with_api(server, work)) == sorted(f"a-{number}" for number in range(count))
    assert len(server.requests) == (2 if count > PAGE_SIZE else 1)
    for request in server.requests:
        assert f"limit={PAGE_SIZE}" in request.path
        assert "labelSelector=x%3Dy" in request.path
        assert "fieldSelector" not in request.path
