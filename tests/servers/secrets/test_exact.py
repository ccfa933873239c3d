"""After `secrets restore`, the server's API returns what it returned before the loss."""

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from tests.core.snapshot.archives import prove
from tests.harness.fixtures import every_server
from tests.harness.openbao.server_program import VAULT
from tests.harness.process import wait_until
from tests.servers.secrets.accident import NO_SETTINGS, SETTINGS, SecretsSite

pytestmark = pytest.mark.servers

VALUE = {"text": "grün\n", "big": 12345678901234567890, "fraction": 0.1, "on": True, "deep": {"a": [None, 1]}}
ODD = ("app/a, b ", "app/50%?#+", "app/ключ", "app/deep/er/x", "app/deep", "app/data/x")
RULES = 'path "two/*" {\n  capabilities = ["read"]\n}\n'
POLICIES = "sys/policies/acl/"


@every_server
def test_a_folder_restore_creates_lost_secrets_and_keeps_changed_and_newer_ones(
    secrets_site: SecretsSite,
) -> None:
    """A dry run only plans, a plain run creates the missing secrets, and --overwrite resets changed ones.

    Secrets that were already deleted or destroyed in the backup are not restored.
    """
    for name in (*ODD, "app/soft", "app/changed", "app/same", "app/dead", "app/gone", "apple", "app"):
        secrets_site.put(name, VALUE | {"name": name})
    for name in ("app/set", "app/relabelled"):
        secrets_site.put(name, {"v": 1})
        secrets_site.put(name, {"v": 2}, SETTINGS)
    secrets_site.put("app/empty", {})
    secrets_site.call_api("DELETE", "two/data/app/dead")
    secrets_site.call_api("PUT", "two/destroy/app/gone", {"versions": [1]})
    lost = (*ODD, "app/set", "app/empty")
    before = {
        name: secrets_site.secret(name) for name in (*lost, "app/soft", "app/changed", "app/relabelled")
    }
    secrets_site.back_up()
    secrets_site.lose(*lost, "app/dead", "app/gone", "apple", "app")
    secrets_site.call_api("DELETE", "two/data/app/soft")
    secrets_site.put("app/changed", VALUE | {"name": "app/changed", "on": 1}, {"max_versions": 7})
    secrets_site.call_api("PUT", "two/metadata/app/relabelled", {"custom_metadata": {"a": "b"}})
    secrets_site.put("app/newer", {"v": 1})

    plan = dict.fromkeys((*lost, "app/soft"), "create") | {
        "app/same": "unchanged",
        "app/newer": "only on server",
    }
    plan |= {
        "app/changed": "changed",
        "app/relabelled": "changed",
        "app/dead": "not alive",
        "app/gone": "not alive",
    }
    dry = secrets_site.restore("two/app/", "-r", "--dry-run", "-o", "json")
    assert (dry.code, dry.plan) == (0, {f"two/{name}": action for name, action in plan.items()})
    assert secrets_site.secret("app/set") is None

    done = secrets_site.restore("two/app", "-r")
    assert (done.code, done.out.splitlines()[-1]) == (
        0,
        "9 restored; 2 changed on the server and not overwritten",
    )
    assert "two/app itself is not in the folder" in done.err
    assert ("other version" in dry.out, "other version" in done.out) == (True, False)
    assert "grün" not in done.out + done.err + dry.out
    assert {name: secrets_site.secret(name) for name in lost} == {
        name: (*before[name][:2], 1) for name in lost
    }
    assert secrets_site.read("two/data/app/set")["metadata"]["deletion_time"]
    assert secrets_site.secret("app/soft") == (*before["app/soft"][:2], 2)
    assert secrets_site.secret("app/changed")[0]["on"] is not True
    assert [secrets_site.secret(name) for name in ("app/dead", "app/gone", "apple", "app")] == [None] * 4

    assert secrets_site.restore("two/app/", "-r", "--overwrite").out.splitlines()[-1] == "2 restored"
    assert secrets_site.secret("app/changed") == (*before["app/changed"][:2], 3)
    assert secrets_site.secret("app/relabelled") == before["app/relabelled"]
    assert secrets_site.secret("app/newer") == ({"v": 1}, NO_SETTINGS, 1)
    again = secrets_site.restore("two/app/", "-r", "--overwrite")
    assert (again.code, again.out.splitlines()[-1]) == (0, "nothing was written; 2 not alive in the backup")
    assert "secrets history" in again.err


def test_secrets_are_restored_into_an_engine_that_was_just_enabled_again_by_hand(
    secrets_site: SecretsSite,
) -> None:
    """While the engine is missing, the error suggests --into and --enable.

    Afterwards, the output names the engine's former settings.
    """
    secrets_site.put("app/db", VALUE, SETTINGS)
    secrets_site.call_api(
        "PUT", "two/config", {"max_versions": 5, "cas_required": True, "delete_version_after": "800h"}
    )
    before = secrets_site.secret("app/db")
    secrets_site.back_up()
    secrets_site.call_api("DELETE", "sys/mounts/two")
    stderr = secrets_site.restore("two/", "-r").err
    assert "if it has moved, use --into" in stderr
    assert "by accident, use --enable" in stderr
    secrets_site.call_api("PUT", "sys/mounts/two", {"type": "kv", "options": {"version": "2"}})
    stderr = secrets_site.restore("two/", "-r").err
    assert "two/config had max_versions=5 cas_required=true delete_version_after=800h0m0s" in stderr
    assert secrets_site.secret("app/db") == before


@pytest.mark.parametrize("server_name", [VAULT], indirect=True)
def test_a_backup_taken_while_an_engine_was_being_disabled_restores_partly_and_exits_1(
    secrets_site: SecretsSite,
) -> None:
    """Such a backup has only some of the engine's secrets, so restoring them is not a success."""
    count = 150

    def entries() -> dict[str, int]:
        secrets_site.back_up()
        return {area.name: area.entries for area in prove(secrets_site.snapshot.read_bytes()).inventory.areas}

    def is_caught_halfway() -> bool:
        for number in range(count):
            secrets_site.call_api("PUT", f"one/{number}", {"v": 1})
        area = f"logical/{secrets_site.read('sys/mounts/one')['uuid']}"
        with ThreadPoolExecutor(1) as pool:
            disabling, left = pool.submit(secrets_site.call_api, "DELETE", "sys/mounts/one"), count
            while left == count and not disabling.done():
                left = entries().get(area, 0)
        secrets_site.enable("one", 1)
        return 0 < left < count

    wait_until("a backup in the middle", is_caught_halfway, seconds=300)
    done = secrets_site.restore("one/", "-r")
    assert (done.code, done.err.count("the mount was being removed or moved")) == (1, 2), done.err
    assert 0 < len(secrets_site.call_api("LIST", "one/")["data"]["keys"]) < count


def test_the_plan_warns_of_version_loss_if_a_secret_has_a_lower_limit_than_its_engine(secrets_site):
    """The plan is that of `secrets restore`, and the limit is `max_versions`.

    It says "may destroy", since the outcome depends on the server's release.
    """
    secrets_site.call_api("PUT", "two/config", {"max_versions": 20})
    secrets_site.put("db", {"v": 1}, {"max_versions": 1})
    secrets_site.back_up()
    secrets_site.put("db", {"v": 2})
    plan = secrets_site.restore("two/db", "--dry-run").err
    assert "on the server: version 2, which the write may destroy\n" in plan
    folder = secrets_site.restore("two/", "-r", "--overwrite", "--dry-run", "-o", "json")
    for text in (plan, folder.notes["two/db"]):
        assert "may destroy versions 1 to 2 (max_versions)" in text


def test_restoring_a_lower_max_versions_destroys_no_existing_version(secrets_site: SecretsSite) -> None:
    """The value is written before the metadata, while the server's higher limit still applies."""
    secrets_site.put("db", {"v": 0}, {"max_versions": 1})
    secrets_site.back_up()
    secrets_site.call_api("PUT", "two/metadata/db", {"max_versions": 10})
    for number in (1, 2):
        secrets_site.put("db", {"v": number})
    assert secrets_site.restore("two", "-r", "--overwrite").code == 0
    metadata = secrets_site.read("two/metadata/db")
    assert (sorted(metadata["versions"]), metadata["max_versions"]) == (["1", "2", "3", "4"], 1)


@pytest.mark.parametrize("setting", ["two/metadata/brief", "two/config"])
def test_a_secret_that_expired_after_the_backup_is_restored_only_by_its_own_path(
    secrets_site: SecretsSite, setting: str
) -> None:
    """Until it expires, it is restored with its folder, and the plan says that its lifetime starts over."""
    secrets_site.put("lasting", {"v": 1})
    secrets_site.call_api("PUT", setting, {"delete_version_after": "1h"})
    secrets_site.put("brief", {"v": 1})
    secrets_site.back_up()
    secrets_site.lose("brief", "lasting")
    early = secrets_site.restore("two/", "-r", "-o", "json", "--dry-run")
    assert (early.plan["two/brief"], "its lifetime starts over" in early.out) == ("create", True)
    with time_machine.travel(datetime.now(UTC) + timedelta(days=1)):
        for options in ((), ("--overwrite",), ("--enable",)):
            done = secrets_site.restore("two/", "-r", "-o", "json", *options)
            assert (done.code, done.plan["two/brief"]) == (0, "not alive"), done.err
            assert "expired at" in done.notes["two/brief"]
            assert any("give its own path" in warning for warning in json.loads(done.out)["warnings"])
        assert (secrets_site.secret("brief"), secrets_site.secret("lasting")[0]) == (None, {"v": 1})
        for options in (("--enable", "--dry-run"), ()):
            assert "this version expired" in secrets_site.restore("two/brief", "-o", "json", *options).out
    assert secrets_site.secret("brief")[0] == {"v": 1}


@every_server
def test_restoring_a_single_secret_restores_its_metadata_unless_the_server_has_its_own(
    secrets_site: SecretsSite,
) -> None:
    """Existing metadata is kept with a warning, unless --overwrite is given.

    The plan also says that the backup's version was deleted.
    """
    secrets_site.put("db", {"v": 1}, SETTINGS)
    secrets_site.call_api("DELETE", "two/data/db")
    secrets_site.back_up()
    secrets_site.lose("db")
    assert "this version was deleted at 2" in secrets_site.restore("two/db", "--dry-run").err
    assert secrets_site.secret("db") is None
    assert secrets_site.restore("two/db").code == 0
    assert secrets_site.secret("db") == ({"v": 1}, SETTINGS, 1)

    secrets_site.put("db", {"v": 2}, {"max_versions": 9})
    assert "keeps its own metadata max_versions" in secrets_site.restore("two/db").err
    assert secrets_site.secret("db") == ({"v": 1}, SETTINGS | {"max_versions": 9}, 3)
    assert secrets_site.restore("two/db", "--overwrite").code == 0
    assert secrets_site.secret("db") == ({"v": 1}, SETTINGS, 3)


@every_server
def test_restore_recreates_kv_v1_secrets_and_can_copy_to_another_path_or_kv_version(
    secrets_site: SecretsSite,
) -> None:
    """The copies are made with --into.

    Across KV versions, the output warns that API paths change, and that v1 cannot hold the metadata.
    """
    secrets_site.put("app/db", VALUE, SETTINGS)
    for name in (*ODD, "app/changed"):
        secrets_site.call_api("PUT", f"one/{name}", VALUE | {"name": name})
    secrets_site.back_up()
    for name in ODD:
        secrets_site.call_api("DELETE", f"one/{name}")
    secrets_site.call_api("PUT", "one/app/changed", VALUE | {"name": "app/changed", "big": VALUE["big"] + 1})
    assert secrets_site.restore("one", "-r", "-o", "json").plan == {
        **{f"one/{name}": "create" for name in ODD},
        "one/app/changed": "changed",
    }
    assert [secrets_site.read(f"one/{name}") for name in ODD] == [VALUE | {"name": name} for name in ODD]

    assert secrets_site.restore("two/app/", "-r", "--into", "two/copy").code == 0
    assert secrets_site.restore("two/app/db", "--into", "two/single/").code == 0
    assert secrets_site.secret("copy/db") == secrets_site.secret("single/db") == secrets_site.secret("app/db")
    assert secrets_site.restore("one/app/deep/", "-r", "--into", "two/").code == 0
    assert secrets_site.secret("er/x")[0]["name"] == "app/deep/er/x"
    done = secrets_site.restore("two/app/", "-r", "--into", "one/copy/")
    assert "the metadata is not restored" in done.out
    assert ("one/ is KV version 1" in done.err, "instead of one/data/PATH" in done.err) == (True, True)
    assert secrets_site.read("one/copy/db") == VALUE
    consequence = "applications and policies must use one/PATH instead of one/data/PATH"
    assert consequence in done.out
    again = secrets_site.restore("two/app/", "-r", "--into", "one/copy/", "-o", "json")
    assert (again.plan["one/copy/db"], consequence in again.notes["one/copy/db"]) == ("unchanged", True)
    single = secrets_site.restore("one/app/changed", "--into", "two/other", "--dry-run", "-o", "json")
    assert "must use two/data/PATH instead of two/PATH" in json.loads(single.out)["note"]


def test_secrets_are_restored_within_and_across_namespaces_and_from_openbao_into_vault(
    secrets_site: SecretsSite, cluster_of
) -> None:
    """The namespace is given with --namespace or as the start of the path.

    A policy is also restored within and across namespaces.
    """
    for name in ("team-a", "team-b"):
        secrets_site.call_api("PUT", f"sys/namespaces/{name}", {})
        secrets_site.enable("kv", 2, f"{name}/")
    vault = cluster_of(VAULT, 1)
    vault.call_api("PUT", "sys/mounts/moved", {"type": "kv", "options": {"version": "2"}})
    try:
        secrets_site.put(
            "app/db", VALUE, SETTINGS | {"metadata_cas_required": True, "metadata_cas": 0}, "team-a/kv/"
        )
        secrets_site.call_api("PUT", f"team-a/{POLICIES}app", {"policy": RULES})
        before = secrets_site.secret("app/db", "team-a/kv/")
        secrets_site.back_up()
        secrets_site.call_api("DELETE", "team-a/kv/metadata/app/db")
        secrets_site.call_api("DELETE", f"team-a/{POLICIES}app")
        for arguments in (
            ("kv/", "--namespace", "team-a"),
            ("team-a/kv/", "--into", "team-b/kv/"),
            ("kv/app/", "--namespace", "team-a", "--into", "kv/copy/"),
            ("kv/", "--namespace", "team-a", "--into", "/two/"),
            (POLICIES, "--namespace", "team-a"),
            (f"team-a/{POLICIES}", "--into", f"team-b/{POLICIES}"),
        ):
            assert secrets_site.restore(*arguments, "-r").code == 0
        for engine, name in (
            ("team-a/kv/", "app"),
            ("team-b/kv/", "app"),
            ("team-a/kv/", "copy"),
            ("two/", "app"),
        ):
            assert secrets_site.secret(f"{name}/db", engine) == before
            assert secrets_site.read(f"{engine}metadata/{name}/db")["metadata_cas_required"]
        assert [secrets_site.read(f"team-{each}/{POLICIES}app")["policy"] for each in "ab"] == [RULES] * 2

        secrets_site.token.write_text(vault.root_token)
        for action in ("create", "unchanged"):
            moved = secrets_site.restore(
                "team-a/kv/", "-r", "--into", "moved", "-o", "json", to=vault.leader().url
            )
            assert (moved.code, moved.plan) == (0, {"moved/app/db": action})
        assert vault.call_api("GET", "moved/data/app/db")["data"]["data"] == before[0]
        assert vault.call_api("GET", "moved/metadata/app/db")["data"].items() >= SETTINGS.items()
    finally:
        vault.call_api("DELETE", "sys/mounts/moved")
        for name in ("team-a", "team-b"):
            secrets_site.call_api("DELETE", f"sys/namespaces/{name}")
        names = {"team-a/", "team-b/"}
        wait_until("the namespaces to go", lambda: not names & _namespaces(secrets_site), seconds=30)


def test_secrets_are_restored_into_an_engine_in_a_child_of_the_selected_namespace(
    secrets_site: SecretsSite,
) -> None:
    """The server reports such an engine by its full path.

    After the namespace is deleted, the error says that there is no such engine or namespace.
    """
    for above, name in (("", "outer"), ("outer/", "inner")):
        secrets_site.call_api("PUT", f"{above}sys/namespaces/{name}", {})
    try:
        for namespace in ("outer/", "outer/inner/"):
            secrets_site.enable("kv", 2, namespace)
        secrets_site.put("app/db", VALUE, SETTINGS, "outer/kv/")
        before = secrets_site.secret("app/db", "outer/kv/")
        secrets_site.back_up()
        result = secrets_site.restore("kv/", "-r", "--namespace", "outer", "--into", "inner/kv/")
        assert result.code == 0, result.err
        assert secrets_site.secret("app/db", "outer/inner/kv/") == before
    finally:
        secrets_site.call_api("DELETE", "outer/sys/namespaces/inner")
        wait_until("inner to go", lambda: not _namespaces(secrets_site, "outer/"), seconds=30)
        secrets_site.call_api("DELETE", "sys/namespaces/outer")
        wait_until("outer to go", lambda: "outer/" not in _namespaces(secrets_site), seconds=30)
    assert "no such engine or namespace" in secrets_site.restore("outer/kv/", "-r").err


def _namespaces(secrets_site: SecretsSite, above: str = "") -> set[str]:
    token = secrets_site.cluster.root_token
    answer = secrets_site.cluster.leader().request("LIST", f"{above}sys/namespaces", token=token)
    return set(answer.json().get("data", {}).get("keys", ()))


@every_server
def test_restoring_all_policies_recreates_the_lost_ones_and_keeps_a_changed_one(
    secrets_site: SecretsSite,
) -> None:
    """A policy that exists only on the server is left alone.

    Restoring the changed policy by its own path overwrites it, and --into restores it under another name.
    """
    for name in ("lost", "changed", "team/lost"):
        secrets_site.cluster.policy(name, f"# {name}\n{RULES}")
    secrets_site.back_up()
    for name in ("lost", "team/lost"):
        secrets_site.call_api("DELETE", POLICIES + name)
    secrets_site.cluster.policy("changed", "# nothing")
    secrets_site.cluster.policy("newer", RULES)
    done = secrets_site.restore(POLICIES, "-r", "-o", "json")
    assert (done.code, json.loads(done.out)["written"]) == (0, 2)
    assert {
        path.removeprefix(POLICIES): action for path, action in done.plan.items() if action != "unchanged"
    } == {
        "lost": "create",
        "team/lost": "create",
        "changed": "changed",
        "newer": "only on server",
    }
    assert secrets_site.restore(f"{POLICIES}changed", "--into", f"{POLICIES}Beside").code == 0
    assert secrets_site.read(f"{POLICIES}changed")["policy"] == "# nothing"
    assert secrets_site.restore(f"{POLICIES}changed").code == 0
    for name, original in (("lost",) * 2, ("team/lost",) * 2, ("changed",) * 2, ("beside", "changed")):
        assert secrets_site.read(POLICIES + name)["policy"] == f"# {original}\n{RULES}"


def test_a_restored_policy_keeps_its_original_expiry_time(secrets_site: SecretsSite) -> None:
    """Permissions that were granted temporarily must not become permanent through a restore."""
    secrets_site.call_api(
        "PUT", f"{POLICIES}brief", {"policy": RULES, "ttl": "5h", "cas_required": True, "cas": -1}
    )
    before = secrets_site.read(f"{POLICIES}brief")
    secrets_site.back_up()
    secrets_site.call_api("DELETE", f"{POLICIES}brief")
    with time_machine.travel(datetime.now(UTC) + timedelta(days=1)):
        assert "expired at" in secrets_site.restore(f"{POLICIES}brief").err
    assert secrets_site.restore(POLICIES, "-r").code == 0
    assert secrets_site.read(f"{POLICIES}brief") | {"modified": ""} == before | {"modified": ""}


def test_restore_exits_1_with_a_specific_message_for_each_invalid_path_or_destination(
    secrets_site: SecretsSite,
) -> None:
    """`secrets restore` gets eleven wrong combinations of a path, --into, --recursive and --version."""
    secrets_site.put("app/db", {"v": 1})
    secrets_site.back_up()
    for arguments, expected_text in (
        ("two/app/", "the path is a folder; use --recursive"),
        ("two/app/db -r", "the path is not a folder"),
        ("two/ap -r", "the backup has nothing at this path"),
        ("two/app/ -r --version 1", "--version applies to one secret"),
        ("two/app/ -r --into nowhere/app", "there is no KV engine at nowhere/app/"),
        ("two/app/ -r --into cubbyhole/app", "there is no KV engine at cubbyhole/app/"),
        ("two/app/ -r --into two/../sys", '".." segment'),
        ("two/app/db --into two", "the path names an engine"),
        ("two/app/db --into sys/policies/acl/db", "there is no KV engine"),
        ("sys/policies/acl/default --into two/default", "only be restored under sys/policies/acl/"),
        ("sys/policy/default", "policies are under sys/policies/acl/"),
    ):
        answer = secrets_site.restore(*arguments.split())
        assert (answer.code, expected_text in answer.err) == (1, True), answer.err
    assert secrets_site.call_api("LIST", "two/metadata")["data"]["keys"] == ["app/"]
