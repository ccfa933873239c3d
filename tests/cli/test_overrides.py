"""An option overrides the setting that it names, and the rest of the document still applies."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click
import msgspec
import pytest
from msgspec.structs import asdict
from tests.cli.world import FIRST, both

from bao_backup.cli.commands.retention.prune import policy_options
from bao_backup.cli.program import program
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.drill import drill_options
from bao_backup.cli.selection.keys import KeySource
from bao_backup.cli.selection.restore import RestoreChoice, build_restore_settings
from bao_backup.cli.selection.snapshot import find_snapshot
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.resolve.overrides import override_retention
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy

#: Derived from the policy's fields, so that a test fails until a new rule has an option that replaces the
#: other rules.
RULES = tuple(
    f"--{name.replace('_', '-')}"
    for name in ClassPolicy.__struct_fields__
    if name.startswith(("max_", "keep_"))
)
SERVER = ("--to", "--ca-file", "--server-name", "--allow-insecure", "--token-file")
#: Command ("*" for all) -> the options that the tests below combine with a document.
TESTED = {
    "prune": {*RULES, "--min-keep", "--time-zone"},
    "scrub": {"--every-days", "--max-bytes"},
    "copy": {"--into", "--since"},
    "drill": {"--namespace-keys", "--static-key"},
    "restore": set(SERVER),
    "backup": set(SERVER),
    "check": set(SERVER),
    "*": {"--trusted-key"},
}
#: Options that are named like a field, or whose help mentions the document, but that override nothing.
BESIDE = {
    # These select the document or replace it entirely. Receivers are added to those of the Secret.
    "*": {"--config", "--target", "--target-name", "--namespace", "--notify", "--key", "--file"},
    # This command writes to a server that only the options specify.
    "secrets restore": set(SERVER),
    "health": {"--max-age"},
    # No field holds the ID: without the option, the document's servers are asked.
    "prune": {"--cluster-id"},
    "copy": {"--cluster-id"},
}


def subjects(command: click.Command, name: str = "") -> Iterator[tuple[str, str]]:
    """Yield the options of commands with --config that are named like a field or mention the document."""
    if isinstance(command, click.Group):
        context = click.Context(command)
        for each in command.list_commands(context):
            yield from subjects(command.get_command(context, each), f"{name} {each}".strip())
    elif any("--config" in each.opts for each in command.params):
        _, parts = msgspec.json.schema_components([BackupSpec, ConnectionSpec])
        fields = {field.lower() for part in parts.values() for field in part.get("properties", ())}
        for option in (each for each in command.params if isinstance(each, click.Option)):
            flag = max(option.opts, key=len)
            if flag.replace("-", "") in fields or "document" in (option.help or ""):
                yield name, flag


def test_every_option_that_may_override_a_document_is_listed_as_tested_or_exempt():
    """A new overriding option needs a function in `core.resolve.overrides` and a test here."""
    found = set(subjects(program))
    assert {("prune", "--keep-daily"), ("restore", "--ca-file"), ("secrets get", "--trusted-key")} <= found
    known = (TESTED["*"], BESIDE["*"])
    unknown = {
        (name, flag)
        for name, flag in found
        if not any(flag in flags for flags in (*known, TESTED.get(name, ()), BESIDE.get(name, ())))
    }
    assert unknown == set()


# --- prune ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("flag", sorted(TESTED["prune"]))
def test_a_rule_option_replaces_all_retention_rules_and_a_guard_option_only_its_guard(flag):
    """Rules are the `max_*` and `keep_*` fields of a policy. Any other field, even a new one, is a guard.

    A rule option leaves the document's guards alone. The guard options are --min-keep and --time-zone.
    """
    values = {int: 7, bool: True, str: "Asia/Tokyo", type(None): timedelta(days=7)}
    full = {name: values[type(default)] for name, default in asdict(RetentionPolicy()).items()}
    own = RetentionPolicy(**full | {"pre_upgrade": ClassPolicy(max_count=7, time_zone="Asia/Tokyo")})
    parse = click.command()(policy_options(lambda given: given))
    value = {"--max-age": "3h", "--time-zone": "Europe/Berlin"}.get(flag, "3")
    given = parse.main([flag, value], standalone_mode=False)
    merged = asdict(override_retention(own, None, given))
    changed = {name for name, before in asdict(own).items() if merged[name] != before}
    rules = {each[2:].replace("-", "_") for each in RULES} | {"pre_upgrade"}
    others = {"--min-keep": {"min_keep"}, "--time-zone": {"time_zone", "pre_upgrade"}}
    assert changed == others.get(flag, rules)
    assert given.items() <= merged.items()


@pytest.mark.parametrize("retention", [{"keepMonthly": 12}, None], ids=["with rules", "without"])
def test_prune_keep_monthly_uses_the_time_zone_of_the_document_or_option_else_utc(command, world, retention):
    """The first backup is on the last evening of October in New York, so it is kept.

    In UTC it belongs to November, where the second backup replaces it.
    """
    october, november = world.add(0), world.add(1)
    world.configure(world.document(timeZone="America/New_York", retention=retention))
    answer = command("prune", "--keep-monthly", "12")
    assert "time zone America/New_York" in answer.err
    assert world.files() == both(october, november)
    url = ("--target", f"file://{world.target}", "--keep-monthly", "12", "--dry-run", "--output", "json")
    for zone, kept in ((["--time-zone", "America/New_York"], [True, True]), ([], [True, False])):
        plan = command("prune", *url, *zone, config=None).json
        assert (plan["timeZone"], [each["keep"] for each in plan["plan"]]) == ((*zone, "", "UTC")[1], kept)


def test_the_documents_min_keep_still_applies_with_prune_max_count(command, world):
    """`minKeep` is a guard, not a rule, so a rule option does not replace it."""
    keys = [world.add(day) for day in range(4)]
    world.configure(world.document(retention={"maxCount": 9, "minKeep": 3}))
    assert command("prune", "--max-count", "1").code == 0
    assert world.files() == both(*keys[1:])


def test_prune_with_an_unknown_time_zone_names_it_exits_1_and_deletes_nothing(command, world):
    keys = [world.add(day) for day in range(2)]
    answer = command("prune", "--max-count", "1", "--time-zone", "Mars/Olympus")
    assert (answer.code, "Mars/Olympus" in answer.error_line) == (1, True)
    assert world.files() == both(*keys)


# --- the other commands --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("options", "due", "postponed"),
    [((), 1, 2), (("--max-bytes", "0"), 3, 0), (("--every-days", "30"), 1, 0), (("--every-days", "1"), 1, 2)],
)
def test_scrub_options_override_the_documents_interval_and_byte_limit(
    command, world, options, due, postponed
):
    """An option overrides the document even if it is given with its default value."""
    for day in range(3):
        world.add(day)
    world.configure(world.document(scrub={"schedule": "@daily", "everyDays": 1, "maxBytesPerRun": 1}))
    plan = command("scrub", "--dry-run", "--output", "json", *options).json
    assert (len(plan["due"]), len(plan["postponed"])) == (due, postponed)


@pytest.mark.parametrize(("options", "count"), [((), 1), (("--since", "9d"), 2), (("--into",), 2)])
def test_copy_applies_the_documents_max_age_unless_since_or_into_is_given(command, world, options, count):
    """`maxAge` exists so that a copy does not bring back backups that were pruned from the second target."""
    today, second = (datetime.now(UTC) - FIRST).days, world.folder / "second"
    second.mkdir()
    world.add(today - 5), world.add(today)
    target = {"provider": "file", "path": str(second)}
    world.configure(world.document(copy={"schedule": "@daily", "maxAge": "2d", "target": target}))
    answer = command("copy", *options, *([f"file://{second}"] if "--into" in options else []))
    assert (answer.code, "maxAge" in answer.err) == (0, count == 1)
    assert len(list(second.rglob("*.snap"))) == count


@pytest.mark.parametrize(
    ("given", "field"),
    [
        ({"to": ("https://other:8200",)}, "addresses"),
        ({"ca_file": Path("/other.crt")}, "ca_file"),
        ({"server_name": "other"}, "server_name"),
        ({"allow_insecure": True}, "allow_insecure"),
        ({"token_file": Path("/token")}, "auth"),
    ],
)
def test_a_restores_address_tls_and_token_file_choices_each_override_one_setting(world, given, field):
    world.spec["connection"] = {"addresses": ["https://a:8200"], "caFile": "/a.crt", "serverName": "a"}
    world.configure()
    source, choice = ClusterSelection(config=world.config), RestoreChoice(latest=True)
    before, after = (
        asdict(each.bao.connection) | {"auth": each.bao.auth} | asdict(each) | {"bao": None}
        for each in (
            build_restore_settings(source, choice),
            build_restore_settings(source, replace(choice, **given)),
        )
    )
    assert {name for name in before if before[name] != after[name]} == {field}


def test_drill_adds_namespace_keys_to_the_documents_keys_but_static_key_replaces_them(world):
    world.add(0)
    unseal = {"secretRef": {"name": "unseal"}}
    drills = {
        "schedule": "@daily",
        "server": {"binary": "/bao"},
        "unseal": unseal,
        "canaries": [{"path": "a/b"}],
    }
    world.configure(world.document(restoreTest=drills))
    found = find_snapshot("latest", ClusterSelection(config=world.config))
    parse = click.command()(drill_options(lambda options: options.build_request(found, None)))
    own, more, other = (
        parse.main(options.split(), standalone_mode=False)
        for options in ("", "--namespace-keys team=team.txt", "--static-key seal.key")
    )
    assert (len(own.keys.unseal_keys), len(own.canaries)) == (1, 1)
    assert more == replace(own, keys=replace(own.keys, namespaces=(("team", "team.txt"),)))
    assert other == replace(own, keys=KeySource(static_key=(Path("seal.key"),)))


@pytest.mark.parametrize("name", ["backup", "check"])
def test_backup_and_check_refuse_a_server_option_when_a_document_is_given(command, name):
    """Only the document may name the server, and ignoring the option would hide that."""
    answer = command(name, "--server-name", "other")
    assert (answer.code, "the document names the servers" in answer.error_line) == (1, True)


@pytest.mark.usefixtures("server")
def test_a_backup_with_a_trusted_key_does_not_prune_unsigned_backups(command, world):
    """No backup is signed by the key, so none counts for retention."""
    assert command("key", "generate", "signing", config=None).code == 0
    old = world.add(0)
    world.configure(world.document(retention={"maxCount": 1}))
    (public,) = world.folder.glob("signing*.pub")
    assert command("backup", "--trusted-key", str(public)).code == 0
    assert old in world.files()
    assert command("backup").code == 0
    assert old not in world.files()


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("name", ["backup", "check"])
def test_a_trusted_key_without_signing_warns_once_that_new_backups_are_unsigned(command, world, name):
    """Even an empty target gets the warning: a restore with that option would refuse the new backup."""
    assert command("key", "generate", "signing", config=None).code == 0
    (public,) = world.folder.glob("signing*.pub")
    result = command(name, "--trusted-key", str(public))
    assert result.code == 0
    assert (result.out + result.err).count("new backups are not signed") == 1


@pytest.mark.parametrize("name", ["backup", "check"])
def test_a_trusted_key_with_a_target_url_warns_of_unsigned_backups(command, world, server, name):
    """A missing key file makes the command exit 1."""
    assert command("key", "generate", "signing", config=None).code == 0
    login = ("--address", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    place = ("--target", world.target.as_uri(), *login)
    assert command("backup", *place, config=None).code == 0
    answer = command(name, *place, "--trusted-key", "signing.pub", config=None)
    assert (answer.code, "no key in trustedKeys signed" in answer.err) == (0, True), answer.err
    missing = command(name, *place, "--trusted-key", "missing.pub", config=None)
    assert (missing.code, "missing.pub: no such file" in missing.error_line) == (1, True)
