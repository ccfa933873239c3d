"""The ledger of notifications in a ConfigMap, where the next leader finds it."""

from __future__ import annotations

import asyncio
import zlib
from base64 import b64decode, b64encode
from collections.abc import Coroutine
from typing import Any, TypeVar

from bao_backup.adapters.kubernetes.api.client import KubernetesApi
from bao_backup.core.errors.kubernetes import KubernetesError, KubernetesMissingError

T = TypeVar("T")

CONFIG_MAPS = ("v1", "configmaps")
#: Compressed, since a ConfigMap holds 1 MiB.
_KEY = "ledger.json.zlib"
_LARGEST = 64 * 1024 * 1024
#: Messages wait for the ledger, and matter most when the API server hangs. In seconds.
_TIMEOUT = 5.0


class LedgerConfigMap:
    """A `LedgerStore`. Create it in the event loop of `api`, and call it from another thread."""

    def __init__(self, api: KubernetesApi, namespace: str, name: str) -> None:
        self._api, self._namespace, self._name = api, namespace, name
        self._loop = asyncio.get_running_loop()

    def load(self) -> bytes:
        try:
            found = self._wait(self._api.get(CONFIG_MAPS, self._namespace, self._name))
        except KubernetesMissingError:
            return b""
        packed = b64decode((found.get("binaryData") or {}).get(_KEY, ""))
        try:
            return zlib.decompressobj().decompress(packed, _LARGEST)
        except zlib.error:
            return packed  # the ledger's reader reports it

    def save(self, content: bytes) -> None:
        data = {"binaryData": {_KEY: b64encode(zlib.compress(content)).decode()}}
        try:
            self._wait(self._api.patch(CONFIG_MAPS, self._namespace, self._name, data))
        except KubernetesMissingError:
            head = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": self._name}}
            self._wait(self._api.create(CONFIG_MAPS, self._namespace, head | data))

    def _wait(self, call: Coroutine[Any, Any, T]) -> T:
        future = asyncio.run_coroutine_threadsafe(call, self._loop)
        try:
            return future.result(_TIMEOUT)
        except TimeoutError:
            future.cancel()
            doing = f"use the ConfigMap {self._namespace}/{self._name}"
            raise KubernetesError(doing, f"no response within {_TIMEOUT:g} s") from None
