"""Copies the loader and the shared libraries of a program into the server's root directory.

They are copies, since the seccomp profile of a drill's pod forbids mounts.
"""

import os
import re
import shutil
import struct
import subprocess
from pathlib import Path

from bao_backup.adapters.drill.confined import LIBRARIES_FOLDER
from bao_backup.adapters.drill.programs import COMMAND_TIMEOUT, Executable
from bao_backup.core.errors.drill import DrillServerMissingError

#: elf(5), by class (32 and 64 bits): e_phoff, e_phentsize and e_phnum; then p_type, p_offset and p_filesz.
_ELF_LAYOUTS = {b"\x7fELF\1": ("=28xI10xHH", "=II8xI"), b"\x7fELF\2": ("=32xQ14xHH", "=I4xQ16xQ")}
_PT_INTERP = 3
#: A line of `ld.so --list`: "libc.so.6 => /lib/libc.so.6 (0x...)", or only the path.
_LIBRARY_LINE = re.compile(r"^\s*(?:(\S+) => )?(/.*) \(0x[0-9a-f]+\)$", re.MULTILINE)


def copy_libraries(program: Executable, root: Path) -> None:
    """Copy a program's dynamic loader and shared libraries into `root`, its future root directory.

    Does nothing for a static program. Raises DrillServerMissingError and OSError.
    """
    loader = _read_loader(program.path)
    if loader is None:
        return
    files = {loader: loader}
    for name, path in _LIBRARY_LINE.findall(_list_libraries(loader, program)):
        if name and "/" not in name:
            files[f"/{LIBRARIES_FOLDER}/{name}"] = path
        else:
            files[name or path] = path
    for chroot_path, host_path in files.items():
        copy = root / os.path.normpath(f"/{chroot_path}").lstrip("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(host_path, copy)
        copy.chmod(0o500)


def _read_loader(program: Path) -> str | None:
    """Return the path of the program's dynamic loader, or None for a static program."""
    with program.open("rb") as file:
        header = file.read(64)
        if header[:5] not in _ELF_LAYOUTS:
            why = "the file is a wrapper, and the binary that it starts was not found"
            hint = "set --server-binary to the binary itself"
            raise DrillServerMissingError(f"isolate {program}", why, hint=hint)
        header_format, entry_format = _ELF_LAYOUTS[header[:5]]
        start, size, count = struct.unpack_from(header_format, header)
        for number in range(count):
            file.seek(start + number * size)
            kind, offset, length = struct.unpack_from(entry_format, file.read(size))
            if kind == _PT_INTERP:
                file.seek(offset)
                return os.fsdecode(file.read(length).partition(b"\0")[0])
    return None


def _list_libraries(loader: str, program: Executable) -> str:
    """Return the output of the loader's `--list`, like `ldd`. Both glibc and musl support the option."""
    try:
        return subprocess.run(  # noqa: S603 - no shell
            [loader, "--list", program.path],
            capture_output=True,
            encoding="utf-8",
            errors="surrogateescape",
            check=True,
            timeout=COMMAND_TIMEOUT,
            env={"LD_LIBRARY_PATH": program.library_path},
        ).stdout
    except subprocess.SubprocessError as error:
        why = str(getattr(error, "stderr", None) or "the dynamic loader did not list them")
        raise DrillServerMissingError(f"find the shared libraries of {program.path}", why) from error
