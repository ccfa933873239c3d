"""A bucket in memory behind the Store port, and faults for any store.

It uses no file and no socket, and never replays recorded answers.
"""

from tests.fakes.store.faulty import Fault, FaultyStore, Method
from tests.fakes.store.memory import MemoryStore

__all__ = ["Fault", "FaultyStore", "MemoryStore", "Method"]
