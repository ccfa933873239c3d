"""Keeps the secrets in this process's memory off the disk, and away from the user's other processes."""

import resource

#: prctl's option (linux/prctl.h).
PR_SET_DUMPABLE = 4


def disable_core_dumps() -> None:
    """Disable core dumps for this process, and for those that it starts."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def keep_memory_private() -> None:
    """Disable core dumps and debugger attachment for this process. Call it before loading keys.

    Without `prctl`, only core dumps are disabled.
    """
    import ctypes  # noqa: PLC0415 - every command loads this module, and most need only the limit

    disable_core_dumps()
    prctl = getattr(ctypes.CDLL(None), "prctl", None)
    if prctl is not None:
        prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)
