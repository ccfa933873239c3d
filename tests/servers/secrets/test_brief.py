"""A plan shows what needs action, and ends with its warnings. --verbose and JSON show everything."""

import json

import pytest

pytestmark = pytest.mark.servers

LOGINS = 20


def test_the_default_plan_summarises_aliases_and_omits_minor_warnings_unlike_verbose(site):
    """`secrets restore --dry-run` plans a lost auth method with many aliases, and a lost PKI engine.

    Like --verbose, the JSON output has every alias and both warnings about the engine.
    """
    site.call_api("PUT", "sys/auth/people", {"type": "userpass"})
    accessor = site.read("sys/auth")["people/"]["accessor"]
    aliases = [
        site.call_api("PUT", "identity/entity-alias", {"name": f"user-{number}", "mount_accessor": accessor})
        for number in range(LOGINS)
    ]
    site.cluster.policy(
        "brief", f'path "a/{{{{identity.entity.aliases.{accessor}.name}}}}" {{ policy = "read" }}'
    )
    site.call_api("PUT", "sys/mounts/ca", {"type": "pki"})
    site.call_api("PUT", "ca/root/generate/internal", {"common_name": "a", "key_type": "ec"})
    site.back_up()
    site.call_api("DELETE", "sys/auth/people")
    site.call_api("DELETE", "sys/mounts/ca")

    def plans(path):
        arguments = (path, "-r", "--enable", "--dry-run")
        return [site.restore(*arguments, *output) for output in ((), ("--verbose",), ("-o", "json"))]

    brief, verbose, whole = plans("auth/people/")
    assert len(brief.out.splitlines()) < LOGINS
    assert sum("aliases of auth/people/" in line for line in brief.out.splitlines()) == 1
    assert verbose.out.count("entity-alias/id/") == whole.out.count("entity-alias/id/") == LOGINS
    before, _, after = brief.err.partition("plan: ")
    assert ("warning" in before, "sys/policies/acl/brief" in after) == (False, True), brief.err

    brief, verbose, whole = plans("ca/")
    assert (brief.err.count("warning: "), verbose.err.count("warning: ")) == (1, 2)
    assert len(json.loads(whole.out)["warnings"]) == 2

    site.call_api("DELETE", "sys/policies/acl/brief")
    for alias in aliases:
        site.call_api("DELETE", f"identity/entity/id/{alias['data']['canonical_id']}")
