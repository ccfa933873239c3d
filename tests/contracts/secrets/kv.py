"""The KV scenario, for both engine versions. `tests/servers/secrets` covers metadata, versions and races."""

from tests.contracts.secrets.scenario import Mount, Part

VALUE = {"password": "hunter2", "port": 5432, "replicas": ["a", "b"]}


def fill(site, _services):
    """Yield a KV v1 and a KV v2 mount with one secret each."""
    site.enable("kv-1", 1)
    site.call_api("PUT", "kv-1/app/db", VALUE)
    site.enable("kv-2", 2)
    site.put("app/db", VALUE, {"cas_required": True}, engine="kv-2/")

    def unversioned(site):
        assert site.read("kv-1/app/db") == VALUE

    def versioned(site):
        assert site.call_api("GET", "kv-2/data/app/db")["data"]["data"] == VALUE
        assert site.refuses("kv-2/data/app/db", data={"password": "without check-and-set"})

    yield Mount("kv-1/", [Part("app/db", unversioned)])
    yield Mount(
        "kv-2/", [Part("app/db", versioned, lambda site: site.call_api("DELETE", "kv-2/metadata/app/db"))]
    )
