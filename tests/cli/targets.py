"""A cluster with several folders as targets, and backups from cron into them."""

from contextlib import contextmanager
from datetime import UTC, datetime, timedelta


class Targets:
    """Each target is a folder of its name. Backups are named without folder and without `.age`."""

    def __init__(self, command, world, cluster, time_machine):
        self.command, self.world, self.cluster, self._time = command, world, cluster, time_machine
        #: The output of the last backup.
        self.answer = None
        # The stores' clock is the real one, and retention tolerates a minute of skew.
        time_machine.move_to(datetime.now(UTC) - timedelta(seconds=20))

    def configure(self, backup, **secondaries):
        """`backup` has fields of `spec.backup`. A `target` among any fields is added to the folder's."""

        def with_place(name, fields):
            (self.world.folder / name).mkdir(exist_ok=True)
            place = {"provider": "file", "path": str(self.world.folder / name)}
            return fields | {"target": place | fields.get("target", {})}

        listed = [with_place(name, fields) | {"name": name} for name, fields in secondaries.items()]
        self.world.configure(self.world.document(**with_place("primary", backup), secondaryTargets=listed))

    def back_up(self, *options):
        """Make a backup in a second of its own, and return its name."""
        self._time.shift(timedelta(seconds=1.1))
        self.answer = self.command("backup", "-o", "json", *options)
        assert self.answer.code == 0, self.answer.err
        return self.answer.json["key"].rpartition("/")[2].removesuffix(".age")

    @contextmanager
    def down(self, name):
        """The target's disk is not mounted."""
        away = (self.world.folder / name).rename(self.world.folder / f"{name}.away")
        yield
        away.rename(self.world.folder / name)

    def folder(self, name):
        """The cluster's folder in a target."""
        return self.world.folder / name / "default" / "prod"

    def names(self, name):
        """The backups that have a receipt there."""
        return self.having(name, "*.snap.json") | self.having(name, "*.snap.age.json")

    def marks(self, name):
        """The backups that wait for `accept` there."""
        return self.having(name, "*.shrunk-*") | self.having(name, "*.forked-*")

    def having(self, name, pattern):
        """The backups that have such an object there."""
        return {f"{file.name.partition('.snap')[0]}.snap" for file in self.folder(name).glob(pattern)}

    def findings(self):
        """Code and subject of each finding of `health`."""
        (cluster,) = self.command("health", "--max-age", "1h", "-o", "json").json["clusters"]
        return {(finding["code"], finding.get("subject", "")) for finding in cluster["findings"]}
