"""`secrets restore` with concurrent writers, lost responses, rate limits and missing permissions."""

import itertools
import json

import pytest
from tests.harness.fixtures import every_server
from tests.harness.http_server import HANG_UP, json_response
from tests.harness.openbao.logins import create_token
from tests.servers.secrets.accident import NO_SETTINGS, SETTINGS, SecretsSite

pytestmark = pytest.mark.servers

#: The capabilities that the command's help lists.
RIGHTS = {
    "two/data/*": ["create", "read", "update"],
    "two/metadata/*": ["create", "read", "update", "list"],
    "one/*": ["create", "read", "update", "list"],
    "sys/policies/acl/*": ["create", "read", "update"],
    "sys/policies/acl": ["list"],
    "sys/capabilities-self": ["update"],
}


def grant(secrets_site: SecretsSite, rights: dict[str, list[str]]) -> None:
    """Make the following restores use a token with only these capabilities."""
    rules = {"path": {path: {"capabilities": each} for path, each in rights.items()}}
    secrets_site.cluster.policy("restorer", json.dumps(rules))
    token = secrets_site.call_api(
        "PUT", "auth/token/create", {"policies": ["restorer"], "no_default_policy": True}
    )
    secrets_site.token.write_text(token["auth"]["client_token"])


@every_server
def test_after_a_lost_write_response_the_next_run_finishes_without_repeating_a_write(
    secrets_site: SecretsSite,
) -> None:
    """The server applies one of the three writes of `secrets restore`, but its response is lost.

    If it was the last write, the run succeeds. Otherwise the run exits 1, and says that reading back confirms
    the write.
    """
    secrets_site.put("db", {"v": 1}, SETTINGS)
    secrets_site.back_up()
    for last in (1, 2, 3):
        secrets_site.lose("db")
        sent = []

        def cut(request, forward, sent=sent, last=last):
            sent.append(request.text)
            answer = forward()
            return HANG_UP if len(sent) == last else answer

        with secrets_site.proxy(cut) as proxy:
            first = secrets_site.restore("two/", "-r", to=proxy.url)
            assert (first.code, "reading it back confirms" in first.err) == ((0, False), (1, True))[last < 3]
            assert secrets_site.restore("two/", "-r", to=proxy.url).code == 0
        assert len(sent) == len(set(sent)) == 3
        assert secrets_site.secret("db") == ({"v": 1}, SETTINGS, 1)


@every_server
def test_a_secret_written_concurrently_is_kept_and_the_others_are_restored(secrets_site: SecretsSite) -> None:
    """Another client writes just before the restore does, so check-and-set refuses that secret."""
    for name in ("a", "b", "c"):
        secrets_site.put(name, {"v": "old"}, {"max_versions": 3})
    secrets_site.back_up()
    secrets_site.lose("a", "b", "c")

    def overtake(request, forward):
        if request.path.endswith("/data/b"):
            secrets_site.put("b", {"v": "theirs"})
        return forward()

    with secrets_site.proxy(overtake) as proxy:
        answer = secrets_site.restore("two/", "-r", "--overwrite", "-o", "json", to=proxy.url)
    result = json.loads(answer.out)
    assert (answer.code, result["written"], [each["path"] for each in result["refused"]]) == (1, 2, ["two/b"])
    assert "two/b: another client wrote to it during the restore; 2 of 3 were written" in answer.err
    assert secrets_site.secret("b") == ({"v": "theirs"}, NO_SETTINGS, 1)
    assert secrets_site.secret("c") == ({"v": "old"}, NO_SETTINGS | {"max_versions": 3}, 1)


@every_server
def test_the_documented_capabilities_suffice_and_a_missing_one_fails_before_any_write(
    secrets_site: SecretsSite,
) -> None:
    """Each capability that `secrets restore` needs for KV v2 is removed in turn, and the error names it.

    A dry run prints its plan, and fails alike.
    """
    secrets_site.put("a", {"v": 1})
    secrets_site.put("b", {"v": 1}, SETTINGS)
    secrets_site.put("c", {"v": 1})
    secrets_site.call_api("PUT", "one/a", {"v": 1})
    secrets_site.cluster.policy("lost", "# lost")
    secrets_site.back_up()
    secrets_site.lose("a", "b")
    secrets_site.call_api("DELETE", "one/a")
    secrets_site.call_api("DELETE", "sys/policies/acl/lost")
    for path in ("two/data/*", "two/metadata/*", "sys/capabilities-self"):
        for capability in RIGHTS[path]:
            grant(secrets_site, RIGHTS | {path: [each for each in RIGHTS[path] if each != capability]})
            for flags in ((), ("--dry-run",)):
                answer = secrets_site.restore("two/", "-r", *flags)
                is_named = f"{capability} on {path.rstrip('*')}" in answer.err
                assert (answer.code, is_named) == (1, True), answer.err
            assert secrets_site.call_api("LIST", "two/metadata")["data"]["keys"] == ["c"]
    dry = secrets_site.restore("two/", "-r", "--dry-run")
    assert (dry.code, "two/a" in dry.out, "SecretNotWritten" in dry.err) == (1, True, True)
    grant(secrets_site, RIGHTS)
    for path in ("two/", "one/", "sys/policies/acl/"):
        answer = secrets_site.restore(path, "-r")
        assert (answer.code, answer.out.endswith(" restored\n")) == (0, True), answer.err


def test_restoring_one_secret_writes_its_value_and_fails_until_it_may_write_the_metadata(
    secrets_site: SecretsSite,
) -> None:
    secrets_site.put("db", {"v": 1}, SETTINGS)
    secrets_site.back_up()
    secrets_site.lose("db")
    secrets_site.cluster.policy(
        "restorer",
        'path "two/data/*" { capabilities = ["create"] }\npath "two/metadata/*" { capabilities = ["read"] }',
    )
    secrets_site.token.write_text(create_token(secrets_site.cluster, ["restorer"]))
    for options in (["--dry-run"], []):
        answer = secrets_site.restore("two/db", *options)
        assert (answer.code, "lacks create on two/metadata/db" in answer.err.splitlines()[-1]) == (1, True)
    assert secrets_site.secret("db") == ({"v": 1}, NO_SETTINGS, 1)

    grant(secrets_site, RIGHTS | {"two/metadata/*": ["read", "list"], "sys/mounts": ["read"]})
    for arguments in (["two/db"], ["two/db", "--overwrite"], ["two/db", "--enable"], ["two/", "-r"]):
        again = secrets_site.restore(*arguments)
        assert (again.code, "update on two/metadata/db" in again.err) == (1, True), again.err
    assert secrets_site.secret("db") == ({"v": 1}, NO_SETTINGS, 1)

    grant(secrets_site, RIGHTS)
    assert secrets_site.restore("two/db").code == 0
    assert secrets_site.secret("db") == ({"v": 1}, SETTINGS, 2)
    assert secrets_site.read("two/data/db")["metadata"]["deletion_time"]


def test_a_secret_whose_value_was_restored_twice_gets_its_metadata_and_lifetime(secrets_site):
    secrets_site.put("db", {"v": 1}, SETTINGS)
    secrets_site.back_up()
    for arguments in (["two/db"], ["two/", "-r"]):
        secrets_site.lose("db")
        secrets_site.put("db", {"v": 1})
        secrets_site.put("db", {"v": 1})
        assert secrets_site.restore(*arguments).code == 0
        assert secrets_site.secret("db") == ({"v": 1}, SETTINGS, 3)
        assert secrets_site.read("two/data/db")["metadata"]["deletion_time"]


def test_a_secret_that_was_recreated_with_another_value_keeps_its_metadata(secrets_site):
    """A token that may not read the value can restore it, too."""
    secrets_site.put("db", {"v": 1}, SETTINGS)
    secrets_site.back_up()
    for capabilities in (["read", "update"], ["update"]):
        secrets_site.lose("db")
        secrets_site.put("db", {"v": "theirs"})
        grant(secrets_site, RIGHTS | {"two/data/*": capabilities})
        assert secrets_site.restore("two/db").code == 0
        assert secrets_site.secret("db") == ({"v": 1}, NO_SETTINGS, 2)


def test_the_dry_run_of_one_secret_fails_only_if_the_token_is_known_to_lack_a_capability(secrets_site):
    secrets_site.put("db", {"v": 1})
    secrets_site.back_up()
    secrets_site.lose("db")
    read_only = {"two/data/*": ["read"]}
    for changed, code in (({}, 0), (read_only, 1), (read_only | {"sys/capabilities-self": []}, 0)):
        grant(secrets_site, RIGHTS | changed)
        answer = secrets_site.restore("two/db", "--dry-run")
        assert (answer.code, "create on two/data/db" in answer.err) == (code, bool(code)), answer.err


def test_the_plan_uses_the_backups_max_versions_if_the_engine_config_is_unreadable(
    secrets_site: SecretsSite,
) -> None:
    """For `secrets restore`, the permission to read the KV engine's `config` is optional."""
    secrets_site.call_api("PUT", "two/config", {"max_versions": 2})
    secrets_site.put("db", {"v": 1})
    secrets_site.back_up()
    secrets_site.put("db", {"v": 2})
    grant(secrets_site, RIGHTS)
    secrets_site.call_api("PUT", "two/config", {"max_versions": 3})
    stderr = secrets_site.restore("two/db", "--dry-run").err
    assert ("destroys version 1 " in stderr, "will be kept" in stderr) == (True, True), stderr
    folder = secrets_site.restore("two/", "-r", "--overwrite", "--dry-run", "-o", "json")
    assert "destroys version 1 " in folder.notes["two/db"]
    grant(secrets_site, RIGHTS | {"two/config": ["read"]})
    stderr = secrets_site.restore("two/db", "--dry-run").err
    assert ("destroy" in stderr, "will be kept" in stderr) == (False, True), stderr


def test_rate_limited_writes_are_retried_and_each_secret_is_written_once(secrets_site: SecretsSite) -> None:
    """A proxy refuses every third write of `secrets restore` with a 429, as a quota would."""
    names = [f"s{number}" for number in range(6)]
    for name in names:
        secrets_site.put(name, {"v": name})
    secrets_site.back_up()
    secrets_site.lose(*names)
    numbers = itertools.count()
    refusal = json_response(429, {"errors": ['request path "two/": rate limit quota exceeded']})
    with secrets_site.proxy(lambda _, forward: forward() if next(numbers) % 3 else refusal) as proxy:
        answer = secrets_site.restore("two/", "-r", to=proxy.url)
    assert (answer.code, answer.err.count("a rate limit rejected")) == (0, 1)
    assert [secrets_site.secret(name) for name in names] == [({"v": name}, NO_SETTINGS, 1) for name in names]
