"""A fallback's backups are copied to the other targets, but write access to it gives no power over them."""

import shutil
from pathlib import Path

import pytest
from tests.cli.targets import Targets
from tests.harness.age import key_pair

TWO = {"retention": {"maxCount": 2}}
SPARE = TWO | {"fallback": True}


@pytest.fixture
def targets(command, world, server, time_machine):
    """The targets, not configured yet."""
    return Targets(command, world, server.cluster, time_machine)


def test_a_fallbacks_backups_are_copied_offsite_at_once_and_to_the_primary_on_return(targets):
    """The primary target is down for three backups, and the offsite target gets all three.

    When the primary target returns, it gets only the two that the fallback's retention has kept.
    """
    targets.configure({}, spare=SPARE | {"schedule": "0 0 29 2 *"}, offsite={})
    first = targets.back_up()
    with targets.down("primary"):
        outage = [targets.back_up() for _ in range(3)]
    assert targets.names("offsite") == {first, *outage}
    last = targets.back_up()
    assert targets.names("primary") == {first, *outage[1:], last}
    assert (targets.names("spare"), targets.answer.json["warnings"]) == ({outage[2], last}, [])
    assert targets.findings() == set()


def test_copy_reads_from_both_the_primary_and_the_fallback_and_reports_an_outage(command, targets):
    """If the primary target is down, `copy` copies what the fallback has, and exits 5."""
    targets.configure({}, spare=SPARE, offsite={})
    first = targets.back_up()
    own = targets.back_up("--target-name", "spare")
    with targets.down("primary"):
        assert command("copy", "--into", "offsite").code == 5
    assert targets.names("offsite") == {first, own}
    with targets.down("spare"):
        assert "backups only it has were not copied" in command("copy", "--into", "offsite").err
        assert command("copy", "--into", "primary").code == 5
    assert command("copy", "--into", "primary").code == 0
    assert targets.names("primary") == {first, own}


@pytest.mark.parametrize("prune", [False, True], ids=["by the runs", "by a prune of its own"])
def test_backups_pruned_from_the_primary_are_not_copied_back_from_the_fallback(command, targets, prune):
    """This covers both the fallback's copies and the backups that it took itself."""
    pruner = {"prune": {"schedule": "@daily", "credentialsSecretRef": {"name": "pruner"}}} if prune else {}
    (targets.world.folder / "secrets/pruner").mkdir()
    (targets.world.folder / "secrets/pruner/accessKeyId").write_text("unused")
    targets.configure(TWO | pruner, spare={"fallback": True})
    targets.back_up()
    own = targets.back_up("--target-name", "spare")
    targets.back_up()
    assert own in targets.names("primary")
    for _ in range(2):
        targets.back_up()
        assert command("prune", "--target-name", "primary").code == 0
    assert command("copy", "-o", "json").json == []
    assert (len(targets.names("primary")), len(targets.names("spare"))) == (2, 5)


@pytest.mark.parametrize("signed", [False, True], ids=["unsigned", "signed"])
def test_backups_copied_from_a_fallback_count_towards_retention_only_if_signed(
    command, world, targets, signed
):
    """Pruning by URL deletes a target's older backups only if the newer copies are signed.

    Either way, two later backups displace the copies.
    """
    signing = {}
    if signed:
        (world.folder / "secrets/signing").mkdir()
        public = command("key", "generate", "secrets/signing/signing", config=None).out.strip()
        signing = {"signing": {"secretRef": {"name": "signing"}}, "trustedKeys": [{"publicKey": public}]}
    targets.configure(TWO | signing, spare={"fallback": True}, offsite=TWO)
    real = {targets.back_up(), targets.back_up()}
    own = {targets.back_up("--target-name", "spare") for _ in range(2)}
    for name in ("primary", "offsite"):
        assert command("copy", "--into", name).code == 0
        alone = ("--target", (world.folder / name).as_uri(), "--max-count", "2")
        assert command("prune", *alone, config=None).code == 0
        assert targets.names(name) == (own if signed else real | own)
    later = {targets.back_up(), targets.back_up()}
    assert targets.names("primary") == targets.names("offsite") == later


@pytest.mark.parametrize(
    "tamper", [lambda file: file.write_text("{}"), Path.unlink], ids=["wrong", "removed"]
)
def test_copy_skips_backups_from_before_signing_but_fails_for_a_later_bad_signature(
    command, world, targets, tamper
):
    """`health` and `check` accept that the older, unsigned backups are not copied."""
    (world.folder / "secrets/signing").mkdir()
    public = command("key", "generate", "secrets/signing/signing", config=None).out.strip()
    signing = {"signing": {"secretRef": {"name": "signing"}}, "trustedKeys": [{"publicKey": public}]}
    targets.configure({})
    targets.back_up()
    targets.configure(signing, offsite={})
    assert command("copy").code == 6
    signed = {targets.back_up(), targets.back_up()}
    assert (targets.names("offsite"), targets.answer.json["warnings"]) == (signed, [])
    copied = command("copy")
    assert (copied.code, "1 unsigned backup" in copied.err, targets.findings()) == (0, True, set())
    assert "unmanaged" not in {line["name"] for line in command("check", "-o", "json").json["lines"]}

    targets.configure(signing)
    forged = targets.back_up()
    (signature,) = (world.folder / "primary").rglob(f"{forged}.taken-*")
    tamper(signature)
    targets.back_up()
    targets.configure(signing, offsite={})
    assert "unmanaged" in {line["name"] for line in command("check", "-o", "json").json["lines"]}
    copied = command("copy", "-o", "json")
    failed = [each["reason"] for each in copied.json if each["key"].endswith(forged)]
    assert (copied.code, failed, forged in targets.names("offsite")) == (6, ["BackupNotTrusted"], False)


def test_unpin_and_accept_in_the_fallback_do_not_release_holds_in_the_primary(command, targets):
    """The holds remain even after `copy` runs from the fallback into the primary target, as in a repair."""
    targets.configure({}, spare={"fallback": True})
    pinned = targets.back_up()
    targets.cluster.index -= 5
    forked = targets.back_up()
    assert command("pin", pinned).code == command("copy").code == 0
    for ending in (("unpin", pinned), ("accept", forked)):
        assert command(*ending, "--target-name", "spare").code == 0
    targets.back_up("--target-name", "spare")
    for route in ((), ("--into", "primary"), ("--target-name", "spare", "--into", "primary")):
        assert command("copy", *route).code == 0
    assert (targets.marks("primary"), targets.having("primary", "*.pinned-*")) == ({forked}, {pinned})


def test_a_forged_claim_in_the_fallback_does_not_overwrite_a_primary_snapshot(command, targets):
    """The fallback claims to have taken a backup that the primary target has without a receipt.

    `copy --into primary` exits 0, and leaves that snapshot unchanged.
    """
    targets.configure({}, spare={"fallback": True})
    name = targets.back_up()
    own = targets.back_up("--target-name", "spare")
    (claim,) = targets.folder("spare").glob("*.fallback-*")
    shutil.copy(claim, claim.with_name(claim.name.replace(own, name)))
    original = targets.folder("primary") / name
    original.write_bytes(b"all that is left of it")
    original.with_name(f"{name}.json").unlink()
    assert command("copy", "--into", "primary").code == 0
    assert (targets.names("primary"), original.read_bytes()) == ({own}, b"all that is left of it")


def test_an_encrypted_fallbacks_backup_stays_encrypted_in_a_plaintext_primary(world, targets):
    """The run that copies it there warns. Later plaintext backups do not report that encryption stopped."""
    encrypted = {"target": {"encryption": {"recipients": [key_pair(world.folder / "key").recipient]}}}
    targets.configure({}, spare=SPARE | encrypted)
    targets.back_up()
    own = targets.back_up("--target-name", "spare")
    targets.back_up()
    assert targets.having("primary", "*.snap.age") == {own}
    assert "encrypted" in " ".join(targets.answer.json["warnings"])
    targets.back_up()
    assert (targets.answer.json["encryptionStopped"], targets.findings()) == (False, set())


def test_a_pin_in_the_fallback_does_not_bring_back_an_unpinned_and_pruned_backup(command, targets):
    """The primary target prunes the backup before the `unpin` reaches the fallback."""
    targets.configure(TWO, spare=SPARE)
    with targets.down("primary"):
        own = targets.back_up()
        assert command("pin", own).code == 0
    for _ in range(3):
        targets.back_up()
    assert own in targets.names("primary")
    assert command("unpin", own).code == 0
    targets.back_up()
    assert own not in targets.names("primary") | targets.names("spare")
