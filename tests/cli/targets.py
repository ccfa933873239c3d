"""A cluster with several folders as targets, backed up as cron would do it."""

from contextlib import contextmanager
from datetime import UTC, datetime, timedelta


class Targets:
    """Each target is a folder of the same name. Backup names omit the folder and `.age`."""

    def __init__(self, command, world, cluster, time_machine):
        self.command, self.world, self.cluster, self._time = command, world, cluster, time_machine
        #: The output of the last backup.
        self.answer = None
        # The stores' clock is the real one, and retention tolerates a minute of skew.
        time_machine.move_to(datetime.now(UTC) - timedelta(seconds=20))

    def configure(self, backup, **secondaries):
        """Write the configuration, with `backup` as the fields of `spec.backup`.

        A `target` field, in `backup` or in a secondary target, is merged into the settings for its folder.
        """

        def with_place(name, fields):
            (self.world.folder / name).mkdir(exist_ok=True)
            place = {"provider": "file", "path": str(self.world.folder / name)}
            return fields | {"target": place | fields.get("target", {})}

        listed = [with_place(name, fields) | {"name": name} for name, fields in secondaries.items()]
        self.world.configure(self.world.document(**with_place("primary", backup), secondaryTargets=listed))

    def back_up(self, *options):
        """Advance the clock to a new second, make a backup, and return its name."""
        self._time.shift(timedelta(seconds=1.1))
        self.answer = self.command("backup", "-o", "json", *options)
        assert self.answer.code == (10 if self.answer.json["failedTargets"] else 0), self.answer.err
        return self.answer.json["key"].rpartition("/")[2].removesuffix(".age")

    @contextmanager
    def down(self, name):
        """Make the target unavailable, as if its disk were not mounted."""
        away = (self.world.folder / name).rename(self.world.folder / f"{name}.away")
        yield
        away.rename(self.world.folder / name)

    def folder(self, name):
        """Return the cluster's folder in a target."""
        return self.world.folder / name / "default" / "prod"

    def names(self, name):
        """Return the backups that have a receipt in the target."""
        return self.having(name, "*.snap.json") | self.having(name, "*.snap.age.json")

    def marks(self, name):
        """Return the backups in the target that are marked as shrunk or forked, and wait for `accept`."""
        return self.having(name, "*.shrunk-*") | self.having(name, "*.forked-*")

    def having(self, name, pattern):
        """Return the backups in the target that have a file matching `pattern`."""
        return {f"{file.name.partition('.snap')[0]}.snap" for file in self.folder(name).glob(pattern)}

    def findings(self):
        """Return the code and subject of each finding of `health`."""
        (cluster,) = self.command("health", "--max-age", "1h", "-o", "json").json["clusters"]
        return {(finding["code"], finding.get("subject", "")) for finding in cluster["findings"]}
