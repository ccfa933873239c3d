"""One section of another tool's configuration. It remembers which settings were read, or wrong."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import parse_duration

DOING = "convert the configuration"


class Settings:
    """A section. The case of names does not count, as in the libraries of these tools.

    A wrong value counts as absent, and `wrong` names it.

    Args:
        content: the decoded section.
        path: its place in the configuration, such as "snapshots.storages.aws".
    """

    def __init__(self, content: Mapping[str, object], path: str = "") -> None:
        self.content = content
        self._content = {str(name).lower(): (str(name), value) for name, value in content.items()}
        self._path = path
        self._read: set[str] = set()
        self._sections: list[Settings] = []
        self._wrong: list[str] = []

    def __contains__(self, name: str) -> bool:
        """Whether the setting is there, and not empty."""
        return self._content.get(name.lower(), ("", None))[1] not in (None, "", {}, [])

    def mentions(self, name: str) -> bool:
        """Whether the setting is there, even if it is empty."""
        return name.lower() in self._content

    def place(self, name: str) -> str:
        """The path of a setting, for people."""
        own = self._content.get(name.lower(), (name, None))[0]
        return f"{self._path}.{own}" if self._path else own

    def section(self, name: str) -> Settings:
        """A section below this one. It is empty if it is missing."""
        value = self._take(name)
        if value and not isinstance(value, Mapping):
            self._refuse(name, "expected a section with settings")
        below = Settings(value if isinstance(value, Mapping) else {}, self.place(name))
        self._sections.append(below)
        return below

    def sections(self, name: str) -> list[Settings]:
        """A list of sections."""
        value = self._take(name) or []
        if not isinstance(value, list) or not all(isinstance(each, Mapping) for each in value):
            self._refuse(name, "expected a list of sections")
            return []
        return [Settings(each, f"{self.place(name)}[{number}]") for number, each in enumerate(value)]

    def text(self, name: str, default: str = "") -> str:
        """A text, or a number as a text."""
        value = self._take(name)
        if value is None:
            return default
        if isinstance(value, bool) or not isinstance(value, str | int | float):
            self._refuse(name, "expected a string")
            return default
        return str(value).strip() or default

    def texts(self, name: str) -> tuple[str, ...]:
        """A list of texts, or one text with commas."""
        value = self._take(name) or []
        value = value.split(",") if isinstance(value, str) else value
        if isinstance(value, list) and all(isinstance(each, str) for each in value):
            return tuple(each.strip() for each in value)
        self._refuse(name, "expected a list of strings")
        return ()

    def flag(self, name: str, *, default: bool = False) -> bool:
        """True or false, also written as a text."""
        value = str(self._take(name)).lower()
        if value in ("true", "false"):
            return value == "true"
        if name in self:
            self._refuse(name, "expected true or false")
        return default

    def count(self, name: str, default: int) -> int:
        """A whole number, also written as a text. 0 for a wrong one, so that a retention deletes nothing."""
        text = self.text(name)
        if re.fullmatch(r"[0-9]{1,18}", text):
            return int(text)
        if text:
            self._refuse(name, "expected an integer")
        return 0 if name in self else default

    def seconds(self, name: str, default: int) -> int:
        """A duration: a number of seconds, or a Go duration."""
        text = self.text(name)
        if not text:
            return default
        try:
            seconds = int(parse_duration(f"{text}s" if text.isdecimal() else text).total_seconds())
        except ConfigurationError as error:
            self._refuse(name, error.why)
            return default
        if seconds < 1:
            self._refuse(name, "expected at least one second")
        return seconds if seconds >= 1 else default

    def ignore(self, name: str) -> bool:
        """Whether the setting is there. It counts as read: the caller says why it is left out."""
        self._read.add(name.lower())
        return name in self

    def unread(self) -> Iterator[str]:
        """The paths of all settings that were not read."""
        yield from (self.place(name) for name in self._content if name not in self._read and name in self)
        for below in self._sections:
            yield from below.unread()

    def wrong(self) -> Iterator[str]:
        """A message for each wrong setting that was read."""
        yield from self._wrong
        for below in self._sections:
            yield from below.wrong()

    def _take(self, name: str) -> object:
        self._read.add(name.lower())
        return self._content.get(name.lower(), ("", None))[1]

    def _refuse(self, name: str, why: str) -> None:
        """The message never repeats the value: it may be a secret."""
        self._wrong.append(f"{self.place(name)}: not carried over: {why}")
