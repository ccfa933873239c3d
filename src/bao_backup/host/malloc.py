"""Tunes the C library's allocator for streams of large chunks."""

import ctypes

#: mallopt's parameters (malloc.h of glibc).
M_MMAP_THRESHOLD = -3
M_ARENA_MAX = -8
M_TRIM_THRESHOLD = -1


def keep_freed_memory(size: int) -> None:
    """Let malloc keep blocks of up to `size` bytes instead of giving each back to the kernel.

    A stream allocates and frees thousands of chunks. Otherwise glibc maps and unmaps each one.
    """
    _set_malloc_option(M_MMAP_THRESHOLD, size)
    _set_malloc_option(M_TRIM_THRESHOLD, 4 * size)


def use_one_malloc_arena() -> None:
    """Let threads that start from now on share malloc's blocks. Otherwise each keeps those that it freed."""
    _set_malloc_option(M_ARENA_MAX, 1)


def _set_malloc_option(option: int, value: int) -> None:
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):  # not every C library has it
        mallopt(option, value)
