"""`KeySource`: loads the keys for each kind of seal, and unseals backups with them."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.attestations.opened import KeyCheck
from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.barrier.key_encoding import parse_static_key
from bao_backup.core.barrier.seal_key import (
    AnySealKey,
    CachedSealKey,
    EnvelopeSealKey,
    LocalSealKey,
    parse_transit_url,
    require_secure_address,
)
from bao_backup.core.barrier.sealed import SealedBarrier, check_supported, open_barrier
from bao_backup.core.barrier.shamir import summarize_auto_seal_keys
from bao_backup.core.documents.maintenance import (
    KMS_ENDPOINT,
    KMS_KEY,
    STATIC_KEY,
    TRANSIT_CA,
    TRANSIT_TOKEN,
    TRANSIT_URL,
    UNSEAL_KEYS,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import (
    KeysRefusedError,
    KeysUnusableError,
    SealUnsupportedError,
)
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.snapshot.key_options import key_options
from bao_backup.executor.keys.shares import ShareProvider
from bao_backup.flows.barrier.unseal import Unsealed, check_namespaces, unseal
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.verify.reader import verify_on_error
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.host.malloc import keep_freed_memory
from bao_backup.host.paths import exists, list_visible_files
from bao_backup.host.private_memory import keep_memory_private
from bao_backup.ports import SealKey
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.user_input import read_bytes, read_text

#: The size of the largest blocks that are repeatedly allocated and freed.
MAX_REUSED_BLOCK_BYTES = 4 << 20
SHAMIR = "shamir"
#: Seals whose key only a server with such a seal can use.
UNSUPPORTED_SEALS = {
    "pkcs11": "a PKCS#11 device",
    "kmip": "a KMIP server",
    "alicloudkms": "Alibaba Cloud KMS",
    "ocikms": "Oracle Cloud KMS",
}
#: A flipped bit at the beginning of a backup can cause any of these.
_POSSIBLE_DAMAGE_ERRORS = (KeysRefusedError, KeysUnusableError, SealUnsupportedError)


@dataclass(frozen=True)
class KeySource:
    """Where to get the keys of a backup. Holds no key itself."""

    #: Files, folders or "-".
    unseal_keys: tuple[str, ...] = ()
    static_key: tuple[Path, ...] = ()
    #: The URLs of transit keys, the file with a token for them, and the CA of their server.
    transit: tuple[str, ...] = ()
    transit_token: Path | None = None
    transit_ca: Path | None = None
    #: Keys of a cloud's key service, and the service's address where it is not the vendor's.
    kms: tuple[str, ...] = ()
    kms_endpoint: str | None = None
    #: Path of a sealable namespace -> where its unseal keys are: a file, or "-".
    namespaces: tuple[tuple[str, str], ...] = ()

    def __post_init__(self) -> None:
        """Raise ConfigurationError unless exactly one kind of key source is set."""
        sources = (self.unseal_keys, self.static_key, self.transit, self.kms)
        if len([value for value in sources if value]) != 1:
            why = "one of --unseal-keys, --static-key, --transit and --kms is required"
            hint = "--unseal-keys - prompts for the keys of a Shamir seal; the others open an automatic seal"
            raise ConfigurationError("open the backup", why, hint=hint)

    def unseal(self, source: SnapshotSource, stop: Cancellation, reporter: ScopedReporter) -> Unsealed:
        """Open one backup. See `unseal_all`."""
        return self.unseal_all([source], stop, reporter)[0]

    def unseal_all(
        self,
        sources: Sequence[SnapshotSource],
        stop: Cancellation,
        reporter: ScopedReporter,
        warn: Callable[[str], None] | None = None,
        opener: Callable[[SnapshotSource], Unsealed] | None = None,
    ) -> list[Unsealed]:
        """Unseal the backups, and warn of wrong keys.

        Warnings go to `warn`, or are printed. Pass an `opener` from `create_opener` to reuse keys that it has
        already read. Creating an opener also makes this process's memory unreadable to other processes.

        Raises KeysUnusableError, SealUnsupportedError, ExtraMissingError, and the errors of
        `flows.barrier.unseal`.
        """
        unseal_backup = opener or self.create_opener(stop, reporter)
        opened = []
        for source in sources:
            opened.append(unseal_backup(source))
            _warn_of_bad_keys(source, opened[-1].key_checks, warn or partial(_print_warning, reporter))
        check_namespaces(sources, opened, dict.fromkeys(f"{path}/" for path, _ in self.namespaces))
        return opened

    def create_opener(
        self, stop: Cancellation, reporter: ScopedReporter, *, reprompt: bool = True
    ) -> Callable[[SnapshotSource], Unsealed]:
        """Return a function that unseals a backup, and reads the keys only once for all its calls.

        With `reprompt`, the user is prompted for other keys if the typed ones do not open a backup. Damage
        can look like wrong keys, so the function verifies a backup before it reports that the keys failed. It
        raises the errors of `unseal_all`.
        """
        keep_memory_private()
        keep_freed_memory(MAX_REUSED_BLOCK_BYTES)
        aes = load_aes_gcm()
        root_shares = ShareProvider(self.unseal_keys, "", aes, stop, reporter)
        namespace_shares: dict[str, ShareProvider] = {}
        for path, _ in self.namespaces:
            locations = [location for namespace, location in self.namespaces if namespace == path]
            namespace_shares[f"{path}/"] = ShareProvider(locations, f"{path}/", aes, stop, reporter)
        auto_seal_keys = cache(partial(self._load_auto_seal_keys, aes))
        rejected_blobs: set[bytes] = set()

        def unseal_backup(source: SnapshotSource) -> Unsealed:
            checks: list[KeyCheck] = []
            tried_blobs: list[bytes] = []

            def find_key(shares: ShareProvider, barrier: SealedBarrier) -> SealKey | None:
                tried_blobs.append(barrier.seal_blob)
                if shares is root_shares and not self.unseal_keys:
                    seal_type = _require_supported_seal(barrier).type
                    return _combine_auto_seal_keys(auto_seal_keys(seal_type), checks, barrier)
                return _find_shamir_key(shares, checks, barrier, reprompt=reprompt)

            finders = {path: partial(find_key, shares) for path, shares in namespace_shares.items()}
            try:
                unsealed = unseal(source, partial(find_key, root_shares), aes, finders)
            except _POSSIBLE_DAMAGE_ERRORS:
                if tried_blobs and tried_blobs[-1] in rejected_blobs:
                    raise  # another backup has the same seal blob, so it is not damaged
                rejected_blobs.update(tried_blobs[-1:])
                with verify_on_error(source, *_POSSIBLE_DAMAGE_ERRORS):
                    raise
            unsealed.key_checks = tuple(checks)
            unsealed.shares = root_shares.quorum
            return unsealed

        return unseal_backup

    def try_on(self, barrier: SealedBarrier, stop: Cancellation, reporter: ScopedReporter) -> None:
        """Open a root namespace's keyring, and discard it. Raises KeysRefusedError, or like `unseal_all`."""
        doing = "open the server's snapshot"
        check_supported(barrier, doing)
        keep_memory_private()
        aes = load_aes_gcm()
        if self.unseal_keys:
            shares = ShareProvider(self.unseal_keys, "", aes, stop, reporter)
            key = _find_shamir_key(shares, [], barrier, reprompt=False)
        else:
            keys = self._load_auto_seal_keys(aes, _require_supported_seal(barrier).type)
            key = _combine_auto_seal_keys(keys, [], barrier)
        root_key = None if key is None else key.decrypt(barrier.blobs)
        if root_key is None:
            raise KeysRefusedError(doing, "these keys do not open its root key", hint=barrier.wrong_keys_hint)
        open_barrier(barrier, root_key, aes)

    def _load_auto_seal_keys(self, aes: AesGcm, seal_type: str) -> list[SealKey]:
        """Load the KMS, static or transit keys. Raises KeysUnusableError if the seal is of another type."""
        if self.kms:
            return [CachedSealKey(self._load_kms_key(seal_type, key, aes).decrypt) for key in self.kms]
        if self.static_key:
            _require_seal_type(seal_type, "static", "--static-key")
            static_keys = (
                parse_static_key(read_bytes(file, f"read the static key in {file}"))
                for file in self.static_key
            )
            return [LocalSealKey([key], aes) for key in static_keys]
        _require_seal_type(seal_type, "transit", "--transit")
        return [CachedSealKey(self._load_transit_key(url).decrypt) for url in self.transit]

    def _load_transit_key(self, url: str) -> SealKey:
        from bao_backup.adapters.openbao.transit import TransitSealKey

        if self.transit_token is None:
            hint = "pass --transit-token FILE"
            raise ConfigurationError("open the backup's seal", "--transit needs a token", hint=hint)
        doing = f"read the transit token in {self.transit_token}"
        token = read_text(self.transit_token, doing, strict=True).strip()
        if not re.fullmatch(r"[!-~]+", token):  # the HTTP client's error would quote it
            why = "expected one line of printable ASCII, without spaces"
            raise ConfigurationError(doing, why, hint="save only the token in the file")
        return TransitSealKey(parse_transit_url(url), token, str(self.transit_ca or ""))

    def _load_kms_key(self, seal_type: str, key: str, aes: AesGcm) -> SealKey:
        from bao_backup.adapters.keys.key_services import KEY_SERVICES

        if seal_type not in KEY_SERVICES:
            why = f"the backup's seal is of type {seal_type}, but --kms is for {', '.join(KEY_SERVICES)}"
            raise KeysUnusableError("open the backup's seal", why, hint=f"use {key_options(seal_type)}")
        endpoint = require_secure_address(self.kms_endpoint) if self.kms_endpoint else ""
        return EnvelopeSealKey(KEY_SERVICES[seal_type](key, endpoint), aes)


def key_source_from_secret(folder: str) -> KeySource | None:
    """Build a key source from a Secret's folder, depending on which files it has. None without a folder."""
    if not folder:
        return None

    def find_file(name: str) -> Path | None:
        path = Path(folder) / name
        # A broken link counts, so that reading it fails.
        return path if exists(path) or exists(path, follow_symlinks=False) else None

    def read_value(name: str) -> str | None:
        path = find_file(name)
        return read_text(path, f"read the {name} in {path}", strict=True).strip() if path else None

    if static_key := find_file(STATIC_KEY):
        return KeySource(static_key=(static_key,))
    if url := read_value(TRANSIT_URL):
        return KeySource(
            transit=(url,), transit_token=find_file(TRANSIT_TOKEN), transit_ca=find_file(TRANSIT_CA)
        )
    if key := read_value(KMS_KEY):
        return KeySource(kms=(key,), kms_endpoint=read_value(KMS_ENDPOINT))
    has_file_per_key = find_file(UNSEAL_KEYS) is None and bool(list_visible_files(Path(folder)))
    return KeySource(unseal_keys=(folder if has_file_per_key else str(Path(folder) / UNSEAL_KEYS),))


def _combine_auto_seal_keys(
    keys: Sequence[SealKey], checks: list[KeyCheck], barrier: SealedBarrier
) -> SealKey:
    """Return a seal key that tries each of `keys` in turn.

    If there are several keys, also append to `checks` which of them open `barrier`.
    """
    if len(keys) > 1:
        checks.append(summarize_auto_seal_keys([key.decrypt(barrier.blobs) is not None for key in keys]))
    return AnySealKey([key.decrypt for key in keys])


def _find_shamir_key(
    shares: ShareProvider, checks: list[KeyCheck], barrier: SealedBarrier, *, reprompt: bool
) -> SealKey | None:
    """Return the key of the barrier's Shamir seal, or None if the shares do not open it.

    On success, also append to `checks` which shares were right or wrong.
    """
    seal = _require_supported_seal(barrier)
    _require_seal_type(seal.type, SHAMIR, "--namespace-keys" if barrier.prefix else "--unseal-keys")
    result = shares.open_seal(seal, barrier.blobs, reprompt=reprompt)
    if result is None:
        return None
    seal_key, check = result
    checks.append(check)
    return seal_key


def _require_supported_seal(barrier: SealedBarrier) -> Seal:
    seal = barrier.seal
    if seal is None:
        raise KeysUnusableError("determine the backup's seal type", "the backup has no seal configuration")
    if seal.type in UNSUPPORTED_SEALS:
        raise SealUnsupportedError(
            "open the backup's seal",
            f"the seal's key is in {UNSUPPORTED_SEALS[seal.type]}, which is not supported",
        )
    return seal


def _warn_of_bad_keys(
    source: SnapshotSource, checks: Sequence[KeyCheck], warn: Callable[[str], None]
) -> None:
    for check in checks:
        if check.faults:
            namespace_prefix = f"the namespace {check.namespace} of " if check.namespace else ""
            warn(f"for {namespace_prefix}{source.name}, {check.faults}; the other keys open it")


def _print_warning(reporter: ScopedReporter, warning: str) -> None:
    with reporter.hide_progress():
        print_message(f"warning: {warning}")


def _require_seal_type(seal_type: str, expected: str, option: str) -> None:
    if seal_type != expected:
        why = f"the backup's seal is of type {seal_type}, but {option} is for {expected}"
        raise KeysUnusableError("open the backup's seal", why, hint=f"use {key_options(seal_type)}")
