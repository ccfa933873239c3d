"""Prints the floor: the CPU seconds of each step that no verifying backup into S3 can avoid.

    python floor.py < {"file": ..., "url": ..., "headers": {...}, "ca": ...}

The input is a snapshot file. This is a separate program, because OpenSSL reads its switch for SHA extensions
when a process starts.
"""

import hashlib
import json
import ssl
import sys
import time
import zlib
from collections import Counter
from collections.abc import Callable
from http.client import HTTPSConnection
from typing import Any
from urllib.parse import urlsplit

from isal import igzip_lib

from bao_backup.host.malloc import keep_freed_memory

PIECE = 256 << 10


def main() -> None:
    """Hash the file, inflate it, hash the result, and send the file to the store."""
    keep_freed_memory(8 << 20)  # page faults are avoidable, so they are not part of the floor
    order = json.load(sys.stdin)
    spent: Counter[str] = Counter()

    def step(name: str, work: Callable[[bytes], Any], data: bytes) -> Any:
        begun = time.process_time()
        result = work(data)
        spent[name] += time.process_time() - begun
        return result

    url = urlsplit(order["url"])
    store = HTTPSConnection(url.netloc, context=ssl.create_default_context(cafile=order["ca"]))
    store.request("PUT", url.path, headers=order["headers"])
    outer, inner = hashlib.sha256(), hashlib.sha256()
    with open(order["file"], "rb") as file:
        # ISA-L is faster for uncompressed ("stored") blocks, and zlib for compressed ones.
        stored = not file.peek()[10] & 6
        inflater = (
            igzip_lib.IgzipDecompressor(flag=igzip_lib.DECOMP_GZIP) if stored else zlib.decompressobj(31)
        )
        while piece := file.read(PIECE):
            step("two SHA-256", outer.update, piece)
            step("two SHA-256", inner.update, step("inflating", inflater.decompress, piece))
            step("TLS to the store", store.send, piece)
    status = store.getresponse().status
    if status != 200 or not inflater.eof:
        sys.exit(f"the store answered {status}; the archive is {'whole' if inflater.eof else 'cut off'}")
    print(json.dumps(spent))


if __name__ == "__main__":
    main()
