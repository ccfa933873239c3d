"""Reads another tool's configuration, tracking which settings were read and which are invalid."""

import re
from collections.abc import Iterator, Mapping

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import parse_duration

CONVERT_ACTION = "convert the configuration"


class Settings:
    """A configuration section. Names are case-insensitive, as in the libraries of these tools.

    An invalid value counts as absent, and is reported by `problems`.

    Args:
        content: the decoded section.
        path: its path in the configuration, such as "snapshots.storages.aws".
    """

    def __init__(self, content: Mapping[str, object], path: str = "") -> None:
        self.content = content
        self._by_lowercase_name = {str(name).lower(): (str(name), value) for name, value in content.items()}
        self._path = path
        self._read_names: set[str] = set()
        self._sections: list[Settings] = []
        self._problems: list[str] = []

    def __contains__(self, name: str) -> bool:
        """Return whether the setting is present and not empty."""
        _, value = self._by_lowercase_name.get(name.lower(), ("", None))
        return value not in (None, "", {}, [])

    def is_present(self, name: str) -> bool:
        """Return whether the setting is present, even if it is empty."""
        return name.lower() in self._by_lowercase_name

    def full_path(self, name: str) -> str:
        """Return a setting's dotted path for messages, spelled as in the configuration."""
        spelling, _ = self._by_lowercase_name.get(name.lower(), (name, None))
        return f"{self._path}.{spelling}" if self._path else spelling

    def section(self, name: str) -> Settings:
        """Return a subsection, which is empty if it is missing."""
        value = self._consume(name)
        if value and not isinstance(value, Mapping):
            self._record_problem(name, "expected a section with settings")
        subsection = Settings(value if isinstance(value, Mapping) else {}, self.full_path(name))
        self._sections.append(subsection)
        return subsection

    def sections(self, name: str) -> list[Settings]:
        """Return a list of subsections."""
        value = self._consume(name) or []
        if not isinstance(value, list) or not all(isinstance(item, Mapping) for item in value):
            self._record_problem(name, "expected a list of sections")
            return []
        return [Settings(item, f"{self.full_path(name)}[{number}]") for number, item in enumerate(value)]

    def text(self, name: str, default: str = "") -> str:
        """Return a string setting. A number is converted to a string."""
        value = self._consume(name)
        if value is None:
            return default
        if isinstance(value, bool) or not isinstance(value, str | int | float):
            self._record_problem(name, "expected a string")
            return default
        return str(value).strip() or default

    def texts(self, name: str) -> tuple[str, ...]:
        """Return a list of strings, which may be written as one comma-separated string."""
        value = self._consume(name) or []
        value = value.split(",") if isinstance(value, str) else value
        if isinstance(value, list) and all(isinstance(item, str) for item in value):
            return tuple(item.strip() for item in value)
        self._record_problem(name, "expected a list of strings")
        return ()

    def flag(self, name: str, *, default: bool = False) -> bool:
        """Return a boolean setting, which may be written as a string."""
        value = str(self._consume(name)).lower()
        if value in ("true", "false"):
            return value == "true"
        if name in self:
            self._record_problem(name, "expected true or false")
        return default

    def count(self, name: str, default: int) -> int:
        """Return a non-negative integer, which may be written as a string.

        An invalid value gives 0 rather than the default, so that retention deletes nothing.
        """
        text = self.text(name)
        if re.fullmatch(r"[0-9]{1,18}", text):
            return int(text)
        if text:
            self._record_problem(name, "expected an integer")
        return 0 if name in self else default

    def seconds(self, name: str, default: int) -> int:
        """Return a duration in seconds, written as a number of seconds or as a Go duration."""
        text = self.text(name)
        if not text:
            return default
        try:
            seconds = int(parse_duration(f"{text}s" if text.isdecimal() else text).total_seconds())
        except ConfigurationError as error:
            self._record_problem(name, error.why)
            return default
        if seconds < 1:
            self._record_problem(name, "expected at least one second")
            return default
        return seconds

    def ignore(self, name: str) -> bool:
        """Mark a setting as read, and return whether it is set. The caller explains why it is dropped."""
        self._read_names.add(name.lower())
        return name in self

    def unread_paths(self) -> Iterator[str]:
        """Yield the paths of all settings that are set but were never read, including in subsections."""
        yield from (
            self.full_path(name)
            for name in self._by_lowercase_name
            if name not in self._read_names and name in self
        )
        for subsection in self._sections:
            yield from subsection.unread_paths()

    def problems(self) -> Iterator[str]:
        """Yield a message for each invalid setting that was read, including in subsections."""
        yield from self._problems
        for subsection in self._sections:
            yield from subsection.problems()

    def _consume(self, name: str) -> object:
        """Mark a setting as read, and return its raw value, or None if it is missing."""
        self._read_names.add(name.lower())
        _, value = self._by_lowercase_name.get(name.lower(), ("", None))
        return value

    def _record_problem(self, name: str, why: str) -> None:
        """Record that a setting is invalid. The message omits the value, which may be a secret."""
        self._problems.append(f"{self.full_path(name)}: not carried over: {why}")
