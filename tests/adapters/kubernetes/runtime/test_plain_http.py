"""The installer allows plain HTTP by host, since the OpenBao operator's CRD drops `allowInsecure`."""

import json

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.api.in_memory import with_api
from tests.adapters.kubernetes.job_outcome.jobs import START
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.adapters.kubernetes.runtime.site import NAME, NAMESPACE, Site, cluster
from tests.adapters.kubernetes.runtime.test_state_lease import annotate, foreign

from bao_backup.adapters.kubernetes.api.client import JOBS, RESTORES
from bao_backup.adapters.kubernetes.api.objects import TRIGGER_ANNOTATION
from bao_backup.adapters.kubernetes.cache.reader import find_cluster
from bao_backup.core.admission.allowlist import parse_allowlist, with_plain_http
from bao_backup.flows.manager.reconcile import reconcile

TARGET = {"endpoint": "http://minio.storage.svc:9000", "bucket": "b", "credentialsSecretRef": {"name": "k"}}


def site_with(hosts, target=TARGET):
    """Return a site with a foreign CRD and a requested backup, where `hosts` may use plain HTTP."""
    site = foreign(Site(cluster(target=target)), document=422)
    allowlist = parse_allowlist(json.dumps({"endpoints": ["*.svc"], "plainHttp": hosts}))
    site.options = replace(site.options, allowlist=allowlist)
    annotate(site, {TRIGGER_ANNOTATION: "please"})
    return site


def back_up(site):
    """Reconcile the cluster, and return its document and problems as commands read them."""

    async def work(site):
        await reconcile(site.runtime, HandClock(START), site.uid)

    site.run(work)
    return with_api(site.server, lambda api: find_cluster(api, NAMESPACE, NAME)).read_document()


def test_an_http_endpoint_on_the_plain_http_list_gets_a_job_and_an_allow_insecure_event():
    """The Job's settings have `allowInsecure`, and commands read the document without any problem.

    They do so although they do not have the allowlist.
    """
    site = site_with(["*.storage.svc"])
    assert back_up(site)[1] == ()
    (job,) = site.server.all(JOBS)
    assert '"allowInsecure":true' in json.dumps(job).replace("\\", "")
    assert "AllowInsecure" in [event.reason for event in site.recorded_events]


@pytest.mark.parametrize(
    ("hosts", "more"), [([], {}), (["minio.other.svc"], {}), (["*"], {"allowInsecure": False})]
)
def test_an_http_endpoint_is_refused_if_unlisted_or_if_allow_insecure_is_false(hosts, more):
    """The problem points to the setting `allowed.plainHttp`."""
    site = site_with(hosts, TARGET | more)
    _, (problem,) = back_up(site)
    assert "allowed.plainHttp" in problem.expected
    assert not site.server.all(JOBS)


@pytest.mark.parametrize(("hosts", "valid"), [([], False), (["minio.storage.svc"], True)])
def test_a_restores_http_source_is_valid_only_if_its_host_is_on_the_plain_http_list(hosts, valid):
    """The list is the operator's setting `allowed.plainHttp`.

    The restore has its own source target, since the OpenBao operator's CRD requires one.
    """
    site = site_with(hosts)
    spec = {"cluster": NAME, "source": {"target": TARGET, "key": "a/b.snap"}, "jwtAuthRole": "restore"}
    site.server.put(RESTORES, {"metadata": {"namespace": NAMESPACE, "name": "back"}, "spec": spec})

    async def work(site):
        (restore,) = site.runtime.cache.all_restores()
        document, _ = restore.read_document()
        assert (document is not None) == valid

    site.run(work)


@pytest.mark.parametrize("target", [None, [], "x", {}, {"endpoint": 1}, {"endpoint": "http://["}])
def test_applying_the_plain_http_list_leaves_a_malformed_target_unchanged(target):
    """A foreign CRD may store any value there. Reporting it is the parser's job."""
    spec = {"backup": {"target": target}}
    assert with_plain_http(spec, "backup", ["*"]) == spec
