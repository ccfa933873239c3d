"""The ports `Runtime` and `RestoreRuntime` in memory. Tests decide when and how runs end.

They start no process, write no file, and have no clock of their own.
"""

from tests.fakes.runtime.clusters import MemoryRuntime
from tests.fakes.runtime.restores import MemoryRestores

__all__ = ["MemoryRestores", "MemoryRuntime"]
