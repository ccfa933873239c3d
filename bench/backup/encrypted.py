"""Measures an encrypted backup of a real server into S3, against `curl | age | rclone`."""

from dataclasses import replace

from bench.backup.filled import filled
from bench.backup.rounds import check_whole, token_header
from bench.comparison import most_memory, timed
from bench.contenders import Contender, curl_to_rclone, ours
from bench.plan import Plan
from bench.report import Section, size_in_words
from bench.stage import KEY, Stage, staged
from bench.usage.figures import Usage, processor
from tests.harness import debian
from tests.harness.age import key_pair

MEANING = """\
The backup of {size} into S3, encrypted to two recipients. The peer is `curl | age | rclone rcat`, which
verifies nothing. bao-backup also verifies the snapshot, and hashes it before and after the encryption.
Rounds: {runs}."""


def encrypted(outer: Stage, plan: Plan) -> Section:
    """Measure both contenders, and check after each run that Debian's `age` decrypts the stored backup."""
    load, age, key = plan.backups[0], debian.require("age", "age"), f"{KEY}.age"
    with staged(outer.folder / "encrypted", outer.say) as stage, filled(stage, load) as (server, source):
        key_pairs, bucket = [key_pair(stage.folder / name) for name in ("first", "second")], stage.target
        recipients, file = tuple(each.recipient for each in key_pairs), stage.folder / "decrypted"
        plain = curl_to_rclone(source, token_header(stage, server), bucket, key, stage.rclone)
        encrypt = (age, *(word for each in recipients for word in ("-r", each)))
        peer = replace(plain, commands=(plain.commands[0], encrypt, plain.commands[1]))
        decrypt = (
            (stage.rclone, "cat", bucket.path(key)),
            (age, "-d", "-i", key_pairs[1].identity, "-o", file),
        )

        def stored(contender: Contender) -> Usage:
            usage = stage.run(contender)
            stage.run(Contender(decrypt, bucket.variables))
            with file.open("rb") as read:
                size = read.seek(-4, 2) + 4
                check_whole(contender.name, size, read.read(), load.size)
            file.unlink()
            bucket.empty()
            return usage

        pairs = plan.pairs(lambda: stored(ours(source, bucket, key, None, recipients)), lambda: stored(peer))
    rows = [
        timed("encrypted into S3", pairs, 1.0),
        timed("encrypted into S3, CPU time", pairs, figure=processor),
        most_memory("peak memory", (each.ours for each in pairs), 110),
    ]
    return Section("Encrypted backups", MEANING.format(size=size_in_words(load.size), runs=plan.runs), rows)
