"""The base class of everything that a test starts and stops."""

from abc import ABC, abstractmethod
from types import TracebackType
from typing import Self


class Running(ABC):
    """A context manager that calls `start` on entry and `stop` on exit, or when `start` fails halfway."""

    def start(self) -> None:  # noqa: B027 - optional for subclasses
        """Start the object. A subclass that runs as soon as it is created need not override this."""

    @abstractmethod
    def stop(self) -> None:
        """Stop, and release all resources."""

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()
