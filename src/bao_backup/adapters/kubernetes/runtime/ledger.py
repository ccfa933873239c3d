"""Stores the notification ledger in a ConfigMap, so that the next leader can load it."""

import asyncio
import zlib
from base64 import b64decode, b64encode
from collections.abc import Coroutine
from typing import Any

from bao_backup.adapters.kubernetes.api.client import KubernetesApi
from bao_backup.core.errors.kubernetes import KubernetesError, KubernetesMissingError

CONFIG_MAPS = ("v1", "configmaps")
#: Compressed, since a ConfigMap holds 1 MiB.
_DATA_KEY = "ledger.json.zlib"
_MAX_LEDGER_BYTES = 64 * 1024 * 1024
#: Kept short: notifications wait for the ledger, and matter most when the API server hangs.
_TIMEOUT_SECONDS = 5.0


class LedgerConfigMap:
    """A `LedgerStore`. Create it in the event loop of `api`, and call it from another thread."""

    def __init__(self, api: KubernetesApi, namespace: str, name: str) -> None:
        self._api = api
        self._namespace = namespace
        self._name = name
        self._loop = asyncio.get_running_loop()

    def load(self) -> bytes:
        try:
            config_map = self._run_in_loop(self._api.get(CONFIG_MAPS, self._namespace, self._name))
        except KubernetesMissingError:
            return b""
        compressed = b64decode((config_map.get("binaryData") or {}).get(_DATA_KEY, ""))
        try:
            return zlib.decompressobj().decompress(compressed, _MAX_LEDGER_BYTES)
        except zlib.error:
            return compressed  # the ledger's parser reports the corruption

    def save(self, content: bytes) -> None:
        data = {"binaryData": {_DATA_KEY: b64encode(zlib.compress(content)).decode()}}
        try:
            self._run_in_loop(self._api.patch(CONFIG_MAPS, self._namespace, self._name, data))
        except KubernetesMissingError:
            manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": self._name}}
            self._run_in_loop(self._api.create(CONFIG_MAPS, self._namespace, manifest | data))

    def _run_in_loop[T](self, call: Coroutine[Any, Any, T]) -> T:
        """Run the coroutine in the event loop, and block this thread until it finishes or times out."""
        future = asyncio.run_coroutine_threadsafe(call, self._loop)
        try:
            return future.result(_TIMEOUT_SECONDS)
        except TimeoutError:
            future.cancel()
            doing = f"use the ConfigMap {self._namespace}/{self._name}"
            raise KubernetesError(doing, f"no response within {_TIMEOUT_SECONDS:g} s") from None
