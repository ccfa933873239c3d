"""Commands on a bucket with archived backups, lifecycle rules, or a non-default region."""

import os
from datetime import UTC, datetime

import pytest
from tests.cli.commands.restore.world import RestoreWorld
from tests.cli.world import DAY, FIRST
from tests.flows.site import snapshot
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.storage.tiered_s3 import BUCKET, TIERING, TieredS3, tag_set

from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES

#: The day number for `World.add` of a test's oldest backup: 200 days ago.
LONG_AGO = (datetime.now(UTC) - FIRST).days - 200


@pytest.fixture
def bucket(world):
    """A fake S3 bucket that serves the world's folder, and is the document's target."""
    secret = world.folder / "secrets" / "keys"
    secret.mkdir()
    for name in ("accessKeyId", "secretAccessKey"):
        (secret / name).write_text("of-tests")
    with TieredS3(world.target) as server:
        configure(world, server)
        yield server


def target_of(bucket, **more):
    """Return a document's target for this bucket."""
    keys = {"credentialsSecretRef": {"name": "keys"}}
    return {"bucket": BUCKET, "endpoint": bucket.url, "usePathStyle": True, **keys, **more}


def configure(world, bucket, target=None, **backup):
    """Write the document with this bucket as its target, and with any extra fields."""
    world.configure(world.document(target=target_of(bucket, **target or {}), **backup))


def old_backups(world, count, first=LONG_AGO):
    """Store `count` old backups, and return their keys, oldest first."""
    keys = [world.add(first + each, body=snapshot(each + 1)) for each in range(count)]
    for day, key in enumerate(keys, first):
        os.utime(world.target / key, ((FIRST + day * DAY).timestamp(),) * 2)
    return keys


def test_list_marks_archived_backups_of_each_tier_with_a_single_list_request(world, bucket, command):
    """A thawed backup is readable. A backup that is still thawing counts as archived."""
    deep, tiering, thawing, thawed, _ = old_backups(world, 5)
    bucket.archive(deep, thawing, thawed)
    bucket.archive(tiering, storage_class=TIERING)
    bucket.thawed = {thawing: False, thawed: True}
    listed = command("list", "--output", "json").json["backups"]
    assert {each["key"] for each in listed if each.get("archived")} == {deep, tiering, thawing}
    assert sum("list-type" in each.query for each in bucket.requests) == 1
    assert command("list").out.count(" archived ") == 3
    assert command("download", "oldest", "oldest.snap").code == 0
    assert (world.folder / "oldest.snap").read_bytes() == (world.target / thawed).read_bytes()


@pytest.mark.parametrize("suffix", ["", ".json"], ids=["backups", "receipts"])
def test_scrub_skips_archived_backups_and_spends_its_budget_on_readable_ones(world, bucket, command, suffix):
    """Archived backups are reported as not checked, and are not marked as damaged."""
    keys = old_backups(world, 4)
    bucket.archive(*(key + suffix for key in keys[:2]))
    for key, later in zip(keys[2:], (1, 0), strict=True):
        answer = command("scrub", "--max-bytes", "1", "--output", "json")
        assert answer.code == 0, answer.err
        assert [each["key"] for each in answer.json["backups"]] == [key]
        found = answer.json
        assert (found["archived"], found["postponed"], found["overdue"]) == (keys[:2], later, later)
    assert "2 archived, and not checked" in answer.err
    assert not [name for name in world.files() if ".damaged-" in name]


def test_scrub_reads_glacier_backups_if_the_store_serves_them_without_thawing(world, bucket, command):
    keys = old_backups(world, 2)
    bucket.archive(*keys, storage_class="GLACIER")
    bucket.instant = True
    assert [each["key"] for each in command("scrub", "--output", "json").json["backups"]] == keys
    assert command("health", "--max-age", "300d").code == 0


@pytest.mark.parametrize("suffix", ["", ".json"], ids=["backup", "receipt"])
def test_verify_shows_an_archived_backup_as_not_checked_and_exits_5(world, bucket, command, suffix):
    """The JSON verdict is still "Failed", so scripts get a verdict and an exit code that they know."""
    old, _ = old_backups(world, 2)
    bucket.archive(old + suffix)
    answer = command("verify", "--all")
    assert (answer.code, "Not checked" in answer.out, "Failed" in answer.out) == (5, True, False)
    assert "1 verified, 0 adopted, 0 failed, 1 not checked" in answer.err
    (found,) = command("verify", old, "--output", "json").json
    assert (found["verdict"], found["reason"]) == ("Failed", "ObjectArchived")


def test_download_of_an_archived_backup_prints_the_aws_command_that_thaws_it(world, bucket, command):
    """The command covers the snapshot and its receipt. A thawed snapshot alone is enough to download."""
    key, tiering = old_backups(world, 2)
    bucket.archive(key, f"{key}.json")
    bucket.archive(tiering, storage_class=TIERING)
    thaw = f"aws s3api restore-object --region us-east-1 --endpoint-url {bucket.url} --bucket {BUCKET} --key"
    both = "; ".join(f"{thaw} {each} --restore-request Days=7" for each in (key, f"{key}.json"))
    assert both in command("download", key, "x.snap").error_line
    assert f"{thaw} {tiering} --restore-request '{{}}'" in command("download", tiering, "x.snap").error_line
    bucket.thawed = {key: False, f"{key}.json": False}
    assert "is being restored from the archive tier" in command("download", key, "x.snap").error_line
    bucket.thawed = {key: True}
    answer = command("download", key, "x.snap")
    assert (answer.code, "against its internal checksums only" in answer.err) == (0, True)


def test_a_thawed_backup_with_an_archived_receipt_is_restored_by_key_but_not_as_latest(
    world, server, command, bucket
):
    """--latest fails, and suggests --key, which needs no receipt.

    It has to fail because the alternative would be to restore an older backup than the user asked for.
    """
    site = RestoreWorld(world, server, command)
    configure(world, bucket)
    bucket.archive(site.key, f"{site.key}.json")
    assert "restore-object" in command("restore", "--key", site.key, "--yes").error_line
    bucket.thawed = {site.key: True}
    assert f"--key {site.key} needs no receipt" in command("restore", "--latest", "--yes").error_line
    answer = command("restore", "--key", site.key, "--yes", "--no-safety-backup")
    assert (answer.code, "backup's receipt is archived" in answer.err) == (0, True), answer.err
    assert "y" not in site.data


def test_report_list_and_unpin_succeed_when_all_objects_of_a_backup_are_archived(world, bucket, command):
    """This happens on Azure, whose lifecycle rules have no minimum object size.

    The report says that the receipt is archived, and does not count that backup as good or as failed.
    """
    old, cold, new = old_backups(world, 3)
    for arguments in (("verify", old), ("pin", old)):
        assert command(*arguments).code == 0
    bucket.archive(cold, *(name for name in world.files() if name.startswith(old)))
    report = command("report", "--since", "300d", "--output", "json").json
    found = [(each["key"], each["good"], each["archived"]) for each in report["backups"]]
    assert found == [(new, True, False), (cold, True, True), (old, False, True)]
    assert (report["totals"]["failed"], [each["kind"] for each in report["holds"]]) == (0, ["pinned"])
    assert "1 with an archived receipt" in " ".join(command("report", "--since", "300d").out.split())
    for arguments in (("report", "--output", "html"), ("list", "--keys"), ("show", cold), ("unpin", old)):
        assert command(*arguments).code == 0, arguments


def test_prune_keeps_an_expired_backup_whose_receipt_is_archived_and_exits_5(world, bucket, command):
    """An archived receipt fails the prune only if its backup is due for deletion.

    An archived snapshot with a readable receipt is deleted as usual.
    """
    cold, unread, new = old_backups(world, 3)
    bucket.archive(cold, unread, f"{unread}.json")
    configure(world, bucket, retention={"maxCount": 1})
    answer = command("prune")
    assert (answer.code, "kept because its receipt is archived" in answer.err) == (5, True), answer.err
    assert {name for name in world.files() if name.endswith(".snap")} == {unread, new}
    (newest,) = old_backups(world, 1, LONG_AGO + 3)
    bucket.classes = {f"{newest}.json": "GLACIER"}
    assert command("prune").code == 0


def test_copy_skips_old_archived_backups_but_exits_5_if_the_newest_is_archived(world, bucket, command):
    old, new = old_backups(world, 2)
    (world.folder / "second").mkdir()
    into = ("copy", "--into", f"file://{world.folder}/second")
    bucket.archive(old, new)
    assert command(*into).code == 5
    bucket.classes.pop(new)
    answer = command(*into)
    assert (answer.code, f"skipped: 1 archived backup, such as {old}" in answer.err) == (0, True)


@pytest.mark.parametrize("suffix", ["", ".json"], ids=["backup", "receipt"])
def test_health_reports_an_archived_backup_only_if_it_is_the_newest(world, bucket, command, suffix):
    old, new = old_backups(world, 2)
    bucket.archive(old + suffix)
    assert command("health", "--max-age", "300d").code == 0
    bucket.archive(new + suffix)
    answer = command("health", "--max-age", "300d")
    assert (answer.code != 0, "BackupArchived" in answer.out) == (True, True)


# --- lifecycle rules ---------------------------------------------------------------------------


def rule(action):
    """Return a lifecycle configuration with one rule for all objects."""
    return f"<LifecycleConfiguration><Rule><Status>Enabled</Status>{action}</Rule></LifecycleConfiguration>"


def lifecycle_line(bucket, command):
    """Run `check`, and return its line about the lifecycle rules."""
    url = f"s3://{BUCKET}?endpoint={bucket.url}&pathStyle=true"
    store = ("--target", url, "--cluster", "default/prod", "--credentials", "secrets/keys")
    lines = command("check", *store, "--output", "json", config=None).json["lines"]
    return next(line for line in lines if line["name"] == "lifecycle")


def moved(when, storage_class):
    """Return the XML of a transition to a storage class."""
    return f"<Transition>{when}<StorageClass>{storage_class}</StorageClass></Transition>"


@pytest.mark.parametrize(
    ("action", "state", "words"),
    [
        (moved("<Days>0</Days>", "DEEP_ARCHIVE"), "Warning", "to DEEP_ARCHIVE after 0 days"),
        (moved("<Days>0</Days>", "GLACIER_IR") + moved("<Days>90</Days>", "GLACIER"), "Passed", "90 days"),
        (moved("<Date>2020-01-01T00:00:00Z</Date>", "GLACIER"), "Warning", "starting on 2020-01-01"),
        (
            "<Expiration><Date>2099-01-01T00:00:00Z</Date></Expiration>",
            "Warning",
            "removes objects starting on 2099-01-01",
        ),
    ],
)
def test_check_warns_of_lifecycle_rules_that_archive_or_delete_recent_backups(
    bucket, command, action, state, words
):
    """A rule with a fixed date affects backups of any age. Archiving after 90 days passes."""
    bucket.rules = rule(action)
    line = lifecycle_line(bucket, command)
    assert (line["state"], words in line["words"]) == (state, True), line


def printed_rules(command):
    """Return the lifecycle rules that `policy` prints as XML, and its notes."""
    printed = command("policy", "lifecycle", "--output", "json").json["lifecycle"]
    return printed["files"]["lifecycle.xml"], " ".join(printed["notes"])


def test_policy_pin_and_check_warn_of_a_lifecycle_rule_that_deletes_pinned_backups(world, bucket, command):
    """A pin that expires before the rule applies needs no warning."""
    configure(world, bucket, retention={"maxAge": "300d"})
    (key,) = old_backups(world, 1)
    bucket.rules, notes = printed_rules(command)
    assert "WARNING: the rule also deletes pinned backups" in notes
    assert (command("pin", key, "--until", "1d").err, lifecycle_line(bucket, command)["state"]) == (
        "",
        "Passed",
    )
    pinned = command("pin", key)
    assert ("after 300 days, despite the pin" in pinned.err, "forever" in pinned.out) == (True, False)
    assert pinned.code == 10
    line = lifecycle_line(bucket, command)
    assert (line["state"], f"the pinned backup {key}" in line["words"]) == ("Warning", True)


def rule_with(condition):
    """Return a lifecycle configuration that deletes the objects with this condition after 300 days."""
    rule = f"<Status>Enabled</Status><Filter>{condition}</Filter><Expiration><Days>300</Days></Expiration>"
    return f"<LifecycleConfiguration><Rule>{rule}</Rule></LifecycleConfiguration>"


def test_a_pin_that_a_rule_ignores_is_kept_and_its_json_and_audit_record_say_what_failed(
    world, bucket, command, monkeypatch
):
    trail = world.folder / "audit.log"
    monkeypatch.setenv("BAO_BACKUP_AUDIT_FILE", str(trail))
    (key,) = old_backups(world, 1)
    bucket.rules = rule_with("")
    pinned = command("pin", key, "--output", "json")
    result = pinned.json
    assert (pinned.code, result["exitCode"], result["reason"], result["key"]) == (10, 10, "PinNotExempt", key)
    assert pinned.err.splitlines() == [pinned.error_line]
    assert "after 300 days" in result["message"]
    assert command("list", "--output", "json").json["backups"][0]["pinnedUntil"] == result["pinnedUntil"]
    assert "PinNotExempt" in trail.read_text().splitlines()[-1]


@pytest.mark.parametrize(
    ("condition", "code"),
    [
        ("<Tag><Key>team</Key><Value>blue</Value></Tag>", 10),
        ("<Tag><Key>team</Key><Value>red</Value></Tag>", 0),
        ("<ObjectSizeGreaterThan>10</ObjectSizeGreaterThan>", 10),
        ("<ObjectSizeGreaterThan>9000000</ObjectSizeGreaterThan>", 0),
        ("<And><Prefix/><ObjectSizeLessThan>10</ObjectSizeLessThan></And>", 0),
    ],
)
def test_pin_and_check_mind_only_a_rule_whose_condition_the_stored_backup_meets(
    world, bucket, command, condition, code
):
    """The document does not name the backup's tag."""
    (key,) = old_backups(world, 1)
    bucket.tags[key] = tag_set("team", "blue")
    bucket.rules = rule_with(condition)
    pinned = command("pin", key)
    assert (pinned.code, bool(pinned.err)) == (code, bool(code))
    assert (key in lifecycle_line(bucket, command)["words"]) is bool(code)


def test_pin_does_not_warn_if_the_lifecycle_rules_are_absent_or_unreadable(world, bucket, command):
    """Only `check` reports that the credentials lack permission to read the rules."""
    (key,) = old_backups(world, 1)
    assert command("pin", key).err == ""
    bucket.rules = None
    assert (command("pin", key).err, lifecycle_line(bucket, command)["state"]) == ("", "NotPermitted")


def test_pin_retags_a_backups_objects_to_exempt_them_from_a_tag_based_expiry_rule(world, bucket, command):
    """The snapshot, the receipt and the pin are all tagged. `unpin` restores the expiry tag."""
    configure(world, bucket, {"tags": {EXPIRY_TAG: EXPIRY_TAG_EXPIRES}}, retention={"maxAge": "300d"})
    (key,) = old_backups(world, 1)
    bucket.tags = dict.fromkeys((key, f"{key}.json"), tag_set(EXPIRY_TAG, EXPIRY_TAG_EXPIRES))
    bucket.rules, _ = printed_rules(command)
    assert f"<Tag><Key>{EXPIRY_TAG}</Key><Value>{EXPIRY_TAG_EXPIRES}</Value></Tag></And>" in bucket.rules
    assert command("pin", key).err == ""
    assert ["<Value>pinned</Value>" in bucket.tags[name] for name in world.files()] == [True] * 3
    assert lifecycle_line(bucket, command)["state"] == "Passed"
    assert command("unpin", key).err == ""
    assert all(f"<Value>{EXPIRY_TAG_EXPIRES}</Value>" in tags for tags in bucket.tags.values())


@pytest.mark.parametrize("order", [("verify", "pin"), ("pin", "verify")], ids="-".join)
def test_a_pinned_backups_damage_record_is_also_exempted_from_the_expiry_rule(world, bucket, command, order):
    """The record is tagged as pinned, whether `verify` or `pin` runs first. `unpin` restores the expiry tag.

    If a lifecycle rule deleted the record first, the backup would count as good again.
    """
    configure(world, bucket, {"tags": {EXPIRY_TAG: EXPIRY_TAG_EXPIRES}})
    (key,) = old_backups(world, 1)
    (world.target / key).write_bytes(snapshot(9))
    for name in order:
        command(name, key)
    (record,) = (name for name in world.files() if ".damaged-" in name)
    assert "<Value>pinned</Value>" in bucket.tags[record]
    assert command("unpin", key).code == 0
    assert f"<Value>{EXPIRY_TAG_EXPIRES}</Value>" in bucket.tags[record]


# --- the region --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("document", "secret", "variable", "of_bucket"),
    [
        ("", "eu-central-1", "eu-west-1", "eu-central-1"),
        ("us-east-1", "", "eu-west-1", "eu-west-1"),
        ("", "", "eu-west-1", "us-east-1"),
        ("us-east-1", "eu-central-1", "", "us-east-1"),
        ("ap-south-1", "eu-central-1", "eu-west-1", "ap-south-1"),
    ],
)
def test_the_s3_region_comes_from_the_document_then_the_secret_then_aws_region(
    world, bucket, command, monkeypatch, document, secret, variable, of_bucket
):
    """In the document, us-east-1 counts as unset. A bucket in us-east-1 is still found after one retry."""
    bucket.region = of_bucket
    configure(world, bucket, {"region": document} if document else {})
    (world.folder / "secrets" / "keys" / "region").write_text(secret)
    monkeypatch.setenv("AWS_REGION", variable)
    (key,) = old_backups(world, 1)
    answer = command("verify", key)
    assert answer.code == 0, answer.err
    refused = [each for each in bucket.requests if f"/{of_bucket}/" not in each.headers["authorization"]]
    assert len(refused) == (of_bucket == "us-east-1")


@pytest.mark.usefixtures("bucket")
def test_a_wrong_aws_region_does_not_hide_the_real_error_of_a_default_region_bucket(
    world, command, monkeypatch
):
    """`list` reports the wrong secret key, and not the redirect from the region in AWS_REGION."""
    monkeypatch.setenv("AWS_REGION", "eu-west-1")

    def answer(request):
        right = "/us-east-1/" in request.headers["authorization"]
        code = "SignatureDoesNotMatch" if right else "PermanentRedirect"
        return HttpResponse(403 if right else 301, f"<Error><Code>{code}</Code></Error>")

    with HttpServer(answer) as server:
        configure(world, server)
        assert "the secret key does not match the access key" in command("list").error_line
