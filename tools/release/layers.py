"""The files of an image, read from its layers. Nothing is unpacked or mounted, so this needs no privileges.

https://github.com/opencontainers/image-spec/blob/v1.1.0/layer.md
"""

import tarfile
from collections.abc import Iterable
from pathlib import Path, PurePosixPath

#: How many bytes of each file are kept: enough for an ELF header.
HEADER_SIZE = 64
#: Linux gives up on a path after this many symbolic links.
MAX_LINKS = 40
_ROOT = PurePosixPath("/")
_WHITEOUT = ".wh."
_OPAQUE_WHITEOUT = ".wh..wh..opq"

#: A file's first bytes, a symbolic link's target, or a folder's entries by name.
Entry = bytes | PurePosixPath | dict[str, "Entry"]


class ImageFiles:
    """The file system that a container of the image would see, with only the start of each file."""

    def __init__(self, layers: Iterable[Path]) -> None:
        self._root: dict[str, Entry] = {}
        for layer in layers:
            with tarfile.open(layer) as tar:
                self._apply(tar)

    def header(self, path: PurePosixPath) -> bytes | None:
        """Return the first bytes of a file, or None if the path does not lead to a file."""
        entry = self._resolve(path)
        return entry if isinstance(entry, bytes) else None

    def glob(self, pattern: PurePosixPath) -> list[PurePosixPath]:
        """Return the paths that match an absolute pattern."""
        paths = [_ROOT]
        for part in pattern.parts[1:]:
            paths = [child for path in paths for child in self._children(path) if child.match(part)]
        return paths

    def _children(self, path: PurePosixPath) -> list[PurePosixPath]:
        entry = self._resolve(path)
        return [path / name for name in entry] if isinstance(entry, dict) else []

    def _resolve(self, path: PurePosixPath) -> Entry | None:
        """Return the file or folder at a path. Symbolic links never lead out of the image."""
        visited: list[Entry] = [self._root]
        remaining = list(path.parts)
        links = 0
        while remaining:
            name = remaining.pop(0)
            folder = visited[-1]
            if not isinstance(folder, dict) or links > MAX_LINKS:
                return None
            if name.startswith("/"):
                visited = [self._root]
            elif name == "..":
                visited = visited[:-1] or [self._root]
            elif name not in folder:
                return None
            elif isinstance(entry := folder[name], PurePosixPath):
                remaining = [*entry.parts, *remaining]
                links += 1
            else:
                visited.append(entry)
        return visited[-1]

    def _apply(self, tar: tarfile.TarFile) -> None:
        # Whiteouts hide only what lower layers have, wherever they stand in the archive.
        members = {_ROOT / member.name: member for member in tar}
        for path in members:
            if path.name == _OPAQUE_WHITEOUT:
                self._folder(path.parent).clear()
            elif path.name.startswith(_WHITEOUT):
                self._folder(path.parent).pop(path.name.removeprefix(_WHITEOUT), None)
        for path, member in members.items():
            if not path.name.startswith(_WHITEOUT):
                self._add(path, member, tar)

    def _add(self, path: PurePosixPath, member: tarfile.TarInfo, tar: tarfile.TarFile) -> None:
        if member.isdir():
            self._folder(path)
            return
        entry: Entry
        if member.issym():
            entry = PurePosixPath(member.linkname)
        elif member.islnk():
            original = _ROOT / member.linkname
            entry = self._folder(original.parent)[original.name]
        else:
            # A device or a pipe has no content.
            content = tar.extractfile(member)
            entry = content.read(HEADER_SIZE) if content else b""
        self._folder(path.parent)[path.name] = entry

    def _folder(self, path: PurePosixPath) -> dict[str, Entry]:
        """Return a layer's folder. It merges with a folder of a lower layer, and replaces anything else."""
        folder = self._root
        for name in path.parts[1:]:
            entry = folder.get(name)
            if not isinstance(entry, dict):
                entry = folder[name] = {}
            folder = entry
        return folder
