"""An in-memory bucket behind the Store port, and fault injection for any store.

The bucket uses no files or sockets, and never replays recorded responses.
"""

from tests.fakes.store.faulty import Fault, FaultyStore, Method
from tests.fakes.store.memory import MemoryStore

__all__ = ["Fault", "FaultyStore", "MemoryStore", "Method"]
