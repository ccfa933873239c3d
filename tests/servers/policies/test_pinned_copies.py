"""A copy exempts pinned backups from the printed lifecycle rule, on MinIO with the printed permissions."""

import re
import shlex

import pytest
from tests.harness.age import key_pair
from tests.harness.process import wait_until
from tests.servers.backup.test_clouds import AzurePlace
from tests.servers.policies.test_lifecycle_rules import NAME, PRUNE, Bucket

pytestmark = pytest.mark.servers

TAGS = {"tags": {"bao-backup-expires": "true"}}
FAR = ("--target-name", "far")


def tag_values(xml):
    return re.findall(r"<Value>(\w+)</Value>", xml.decode())


class TaggedBucket(Bucket):
    """A bucket whose objects have the expiry tag. The cluster's other target is a folder."""

    def __init__(self, site, place, openbao, folder):
        super().__init__(site, place, openbao)
        self.folder = folder

    def as_secondary(self, fields=TAGS, **far):
        far |= {"name": "far", "target": self.target | fields}
        self.describe(self.folder.target(self.site), secondaryTargets=[far])
        self.grant(*FAR)

    def as_primary(self, **far):
        far |= {"name": "far", "target": self.folder.target(self.site)}
        self.describe(self.target | TAGS, retention={"maxAge": "30d"}, secondaryTargets=[far])
        self.grant()

    def run(self, command, *arguments, code=0):
        ended = self.site.run(command, NAME, *arguments)
        assert ended.code == code, ended.out + ended.err
        return ended

    def back_up(self, code=0):
        return self.run("backup", "--output", "json", code=code).json["key"]

    def tags(self, key):
        """Return the values of the tag on the backup's snapshot, receipt and pins."""
        root, bucket = self.place.minio.root, self.place.bucket
        essential = re.compile(rf"{re.escape(key)}(\.age)?(\.json|\.pinned-.*)?")
        keys = filter(essential.fullmatch, self.place.visible())
        answers = (root.call_api("GET", f"/{bucket}/{each}", {"tagging": ""}) for each in keys)
        return [value for answer in answers for value in tag_values(answer.body)]


PINNED, EXPIRING = ["pinned"] * 3, ["true"] * 2


@pytest.fixture
def tagged(site, in_bucket, in_folder, openbao):
    return TaggedBucket(site, in_bucket, openbao, in_folder)


@pytest.mark.parametrize(
    "command", [("backup",), ("copy",), ("copy", "--into", "far")], ids=["backup", "copy", "into"]
)
def test_each_command_that_passes_on_a_pin_exempts_only_that_copy(tagged, command):
    tagged.as_secondary()
    key, other = tagged.back_up(), tagged.back_up()
    tagged.run("pin", key)
    assert "lifecycle" not in tagged.run(*command).err
    assert (tagged.tags(key), tagged.tags(other)) == (PINNED, EXPIRING)


def test_a_managers_copy_run_exempts_a_copy_whose_target_has_the_tag_under_s3(tagged, site):
    tagged.as_secondary({"s3": TAGS}, schedule="@every 2s")
    key = tagged.back_up()
    tagged.run("pin", key)
    state = ("--state", str(site.folder / "state"), "--listen", "127.0.0.1:0")
    site.begin("serve", *site.source(NAME)[:4], *state)
    wait_until("the exemption", lambda: tagged.tags(key), equals=PINNED, seconds=60, every=0.5)


def test_an_encrypted_twin_of_a_damaged_pinned_copy_is_exempted(tagged, tmp_path):
    tagged.as_secondary()
    key = tagged.back_up()
    tagged.run("pin", key)
    tagged.run("copy")
    tagged.place.minio.root.put(tagged.place.bucket, key, b"overwritten")
    tagged.run("verify", key, *FAR, code=6)
    tagged.as_secondary(TAGS | {"encryption": {"recipients": [key_pair(tmp_path / "key").recipient]}})
    tagged.run("copy")
    assert tagged.tags(f"{key}.age") == PINNED


@pytest.mark.parametrize("loss", ["emptied", "damaged"])
def test_a_refill_or_repair_of_the_primary_target_exempts_its_pinned_backup(tagged, loss):
    tagged.as_primary()
    key = tagged.back_up()
    tagged.run("pin", key)
    tagged.run("copy")
    if loss == "emptied":
        tagged.place.minio.root.empty(tagged.place.bucket)
    else:
        tagged.place.minio.root.put(tagged.place.bucket, key, b"overwritten")
        tagged.run("verify", key, "--target-name", "primary", code=6)
    tagged.run("copy", *FAR, "--into", "primary")
    assert tagged.tags(key) == PINNED


@pytest.mark.parametrize("command", [("backup",), ("copy", "--into", "primary")], ids=["backup", "copy"])
def test_a_pinned_backup_that_a_fallback_hands_over_is_exempted(tagged, command):
    tagged.as_primary(fallback=True)
    tagged.grant(lacking="s3:PutObject")
    key = tagged.back_up(code=10)
    tagged.grant()
    tagged.run("pin", key)
    assert tagged.tags(key) == []
    tagged.run(*command)
    assert tagged.tags(key) == PINNED


@pytest.mark.parametrize("command", ["backup", "copy"])
def test_without_a_rule_a_denied_exemption_exits_0_names_the_bucket_and_is_repeated(tagged, command):
    tagged.as_secondary()
    key = tagged.back_up()
    tagged.run("pin", key)
    tagged.grant(*FAR, lacking="s3:GetObjectTagging")
    (warning,) = (line for line in tagged.run(command).err.splitlines() if "s3:GetObjectTagging" in line)
    assert ("warning" in warning, f"s3://{tagged.place.bucket}" in warning) == (True, True)
    tagged.grant(*FAR)
    tagged.run(command)
    assert tagged.tags(key) == PINNED


@pytest.mark.parametrize("command", ["backup", "copy"])
def test_under_a_rule_a_denied_exemption_of_a_copy_exits_10(tagged, command):
    tagged.as_secondary()
    tagged.add_rule("--expire-days", "30", "--tags", "bao-backup-expires=true")
    key = tagged.back_up()
    tagged.run("pin", key)
    tagged.grant(*FAR, lacking="s3:GetObjectTagging")
    assert "s3:GetObjectTagging" in tagged.run(command, code=10).err
    tagged.grant(*FAR)
    tagged.run(command)
    assert tagged.tags(key) == PINNED


@pytest.mark.parametrize("command", ["backup", "copy"])
def test_a_pin_that_reaches_an_untagged_target_with_a_rule_exits_10_each_time(tagged, command):
    tagged.as_secondary({})
    tagged.add_rule("--expire-days", "30")
    tagged.run("pin", tagged.back_up())
    assert "despite the pin" in tagged.run(command, code=10).err
    tagged.run(command, code=10)


def test_check_tests_the_permission_to_exempt_and_fails_without_it_once_a_rule_exists(tagged):
    def pins_line(code):
        lines = tagged.run("check", "--output", "json", code=code).json["lines"]
        return next(line["state"] for line in lines if line["name"] == "pins")

    tagged.as_primary()
    assert pins_line(0) == "Passed"
    tagged.grant(lacking="s3:GetObjectTagging")
    assert pins_line(0) == "Warning"
    tagged.add_rule("--expire-days", "30", "--tags", "bao-backup-expires=true")
    assert (pins_line(5), list(tagged.place.visible())) == ("Failed", [])


@pytest.mark.parametrize("manager", ["cron", "serve"])
def test_the_next_backup_exempts_a_backup_in_the_primary_target_that_pin_could_not(tagged, site, manager):
    """The printed policy allows it, also beside a `prune` Secret."""
    tagged.describe(tagged.target | TAGS, retention={"maxAge": "90d"}, prune=PRUNE, schedule="@every 2s")
    tagged.add_rule("--expire-days", "30", "--tags", "bao-backup-expires=true")
    tagged.grant()
    key, other = tagged.back_up(), tagged.back_up()
    tagged.grant(lacking="s3:GetObjectTagging")
    assert "s3:GetObjectTagging" in tagged.run("pin", key, code=10).err
    assert "s3:GetObjectTagging" in tagged.run("backup").err
    assert tagged.tags(key) == [*EXPIRING, "pinned"]
    tagged.grant()
    if manager == "cron":
        assert "lifecycle" not in tagged.run("backup").err
    else:
        state = ("--state", str(site.folder / "state"), "--listen", "127.0.0.1:0")
        site.begin("serve", *site.source(NAME)[:4], *state)
        wait_until("the exemption", lambda: tagged.tags(key), equals=PINNED, seconds=60, every=0.5)
    assert (tagged.tags(key), tagged.tags(other)) == (PINNED, EXPIRING)


def test_a_further_pin_of_an_exempt_backup_is_exempt_without_any_request_for_tags(tagged):
    """The rule would otherwise delete the later pin, and retention then the backup."""
    tagged.as_primary()
    tagged.add_rule("--expire-days", "30", "--tags", "bao-backup-expires=true")
    key = tagged.back_up()
    tagged.run("pin", key, "--until", "60d")
    tagged.grant(lacking="s3:GetObjectTagging")
    tagged.run("pin", key, code=10)
    assert tagged.tags(key) == [*PINNED, "pinned"]


def test_unpin_resets_the_copys_tag_unless_a_later_copy_passes_it_on(tagged):
    """An `unpin` that a copy passes on leaves the tag, and `discard --good` then deletes the copy."""
    tagged.as_secondary(retention={"maxAge": "90d"})
    passed_on, reset, at_once = (tagged.back_up() for _ in range(3))
    for key in (passed_on, reset, at_once):
        tagged.run("pin", key)
    tagged.run("copy")
    tagged.run("unpin", reset, *FAR)
    tagged.run("copy")
    assert tagged.tags(reset) == EXPIRING
    assert "warning" not in tagged.run("unpin", at_once).err
    assert tagged.tags(at_once) == EXPIRING
    for key in (passed_on, reset):
        tagged.run("unpin", key, "--target-name", "primary")
    tagged.run("copy")
    assert (tagged.tags(passed_on), tagged.tags(reset)) == (["pinned"] * 2, EXPIRING)
    assert "old versions" not in tagged.run("discard", passed_on, "--good", "--yes").err
    assert tagged.tags(passed_on) == []
    tagged.mc("version", "enable", f"store/{tagged.place.bucket}")
    assert "is versioned" in tagged.run("discard", reset, "--good", "--yes", "--quiet").err


def test_discard_goes_on_after_a_target_that_may_not_delete_and_prints_each_remedy(tagged, site, tmp_path):
    later = {"name": "later", "target": {"provider": "file", "path": str(tmp_path / "later")}}
    (tmp_path / "later").mkdir()
    far = {"name": "far", "target": tagged.target}
    tagged.describe(tagged.folder.target(site), secondaryTargets=[far, later])
    tagged.grant(*FAR)
    leaked, pinned, _ = (tagged.back_up() for _ in range(3))
    tagged.run("pin", pinned)
    ended = tagged.run("discard", leaked, pinned, "--good", "--yes", code=5)
    assert (leaked in tagged.place.visible(), (tmp_path / "later" / leaked).exists()) == (True, False)
    assert "bao-backup unpin" in ended.err
    tagged.grant(*FAR, "--for", "prune")
    printed = re.search("run: bao-backup (discard .*)", ended.err)[1]
    credentials = site.secrets / tagged.target["credentialsSecretRef"]["name"]
    assert site.begin(*shlex.split(printed.replace("FOLDER", str(credentials))), "--yes").wait().code == 0
    assert leaked not in tagged.place.visible()


@pytest.mark.parametrize("chosen", [(), FAR], ids=["primary", "secondary"])
def test_an_unpin_that_may_not_delete_the_pin_leaves_the_backup_exempt(tagged, chosen):
    if chosen:
        tagged.as_secondary(retention={"maxAge": "90d"})
    else:
        tagged.as_primary()
    key = tagged.back_up()
    tagged.run("pin", key, *chosen)
    tagged.grant(*chosen, lacking="s3:DeleteObject")
    tagged.run("unpin", key, *chosen, code=5)
    assert tagged.tags(key) == PINNED
    tagged.grant(*chosen)
    assert "lifecycle" not in tagged.run("unpin", key, *chosen).err
    assert tagged.tags(key) == EXPIRING


def test_a_copy_writes_only_the_tags_that_must_change(tagged):
    """The store would refuse any write of a tag, and the copy would warn."""
    tagged.as_secondary()
    key = tagged.back_up()
    tagged.run("pin", key)
    tagged.run("copy")
    tagged.grant(*FAR, lacking="s3:PutObjectTagging")
    assert "lifecycle" not in tagged.run("copy").err
    tagged.mc("tag", "set", f"store/{tagged.place.bucket}/{key}", "bao-backup-expires=true")
    assert "lifecycle" in tagged.run("copy").err
    tagged.grant(*FAR)
    tagged.run("copy")
    assert tagged.tags(key) == PINNED


def test_a_copy_exempts_a_pinned_backup_on_azure(site, openbao, in_folder, azurite, container):
    far = {"name": "far", "target": AzurePlace(azurite, container).target(site) | TAGS}
    site.describe(NAME, openbao, in_folder.target(site), secondaryTargets=[far])
    key = site.backup(NAME).json["key"]
    assert [site.run(*words).code for words in (("pin", NAME, key), ("copy", NAME))] == [0, 0]
    assert tag_values(azurite.root.call_api("GET", f"/{container}/{key}", {"comp": "tags"}).body) == [
        "pinned"
    ]
