"""Writes snapshots into a target. Backups, safety backups, copies and resealed copies all pass here."""

from collections.abc import Callable
from dataclasses import dataclass

from bao_backup.core.catalog.names import is_encrypted, stored_key
from bao_backup.core.errors.base import InternalError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.age import encrypt_snapshot
from bao_backup.flows.transfer.pipeline import Throttle, VerifiedStream, transfer, transfer_with_restarts
from bao_backup.ports import Store


@dataclass(frozen=True)
class SnapshotWriter:
    """Stores snapshots, encrypted if the target has recipients. Each method raises as `transfer`."""

    store: Store
    #: The age recipients of the resolved target: see `core/documents/recipients.py`.
    recipients: tuple[str, ...]
    context: RunContext
    limit: Throttle | None = None

    def key_for(self, key: str) -> str:
        """Return the key under which a snapshot is stored: `key`, with ".age" if the target encrypts."""
        return stored_key(key, encrypted=bool(self.recipients))

    def write_stream(self, key: str, snapshot: VerifiedStream, grace: float) -> tuple[Stored, Contents]:
        """Upload a snapshot stream to `key_for(key)`, encrypting it if the target has recipients.

        The stream can be read only once, so a failed upload is not restarted. `grace` is the number of
        seconds that the store has to abort the upload after a cancellation.
        """
        chunks = encrypt_snapshot(snapshot, self.recipients)
        return transfer(self.store, self.key_for(key), chunks, self.context.cancellation, grace, self.limit)

    def write(self, key: str, read: Callable[[], VerifiedStream]) -> tuple[Stored, Contents]:
        """Upload a snapshot to `key_for(key)`, encrypting it if the target has recipients.

        `read` opens the unencrypted snapshot, and is called again if the upload has to be restarted.
        """
        return self._upload(self.key_for(key), lambda: encrypt_snapshot(read(), self.recipients))

    def write_ciphertext(self, key: str, read: Callable[[], VerifiedStream]) -> tuple[Stored, Contents]:
        """Store an encrypted backup unchanged. Re-encrypting it would require a private key."""
        if not is_encrypted(key):
            raise InternalError(f"write {key}", "only an encrypted backup is stored as it is")
        return self._upload(key, read)

    def _upload(self, key: str, read: Callable[[], VerifiedStream]) -> tuple[Stored, Contents]:
        return transfer_with_restarts(self.store, key, read, self.context, self.limit)
