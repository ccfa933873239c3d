"""Where the keys of a backup are, for each kind of seal."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.adapters.system import keep_freed_memory, keep_memory_private
from bao_backup.core.attestations.opened import KeyCheck
from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.barrier.key_encoding import read_static_key
from bao_backup.core.barrier.seal_key import (
    AnySealKey,
    EnvelopeSealKey,
    LocalSealKey,
    check_confidential,
    parse_transit_url,
)
from bao_backup.core.barrier.sealed import SealedBarrier
from bao_backup.core.barrier.shamir import check_whole_keys
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import (
    KeysRefusedError,
    KeysUnusableError,
    SealUnsupportedError,
)
from bao_backup.core.snapshot.contents import Seal
from bao_backup.executor.keys.shares import GivenShares
from bao_backup.flows.barrier.unseal import Unsealed, check_namespaces, unseal
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.verify.reader import unless_damaged
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports import SealKey
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.user_input import read_bytes, read_text

#: The size of the largest blocks that are allocated and freed again and again.
KEPT_BLOCK = 4 << 20
SHAMIR = "shamir"
#: Seals whose key only a server with such a seal can use.
UNSUPPORTED = {
    "pkcs11": "a PKCS#11 device",
    "kmip": "a KMIP server",
    "alicloudkms": "Alibaba Cloud KMS",
    "ocikms": "Oracle Cloud KMS",
}
#: A wrong bit at the beginning of a backup can cause each of these.
_MAY_BE_DAMAGE = (KeysRefusedError, KeysUnusableError, SealUnsupportedError)


@dataclass(frozen=True)
class KeySource:
    """The sources of the keys. Holds no key."""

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
        """Exactly one kind of them is needed."""
        sources = (self.unseal_keys, self.static_key, self.transit, self.kms)
        if len([value for value in sources if value]) != 1:
            why = "one of --unseal-keys, --static-key, --transit and --kms is required"
            hint = "to be prompted for each key, use --unseal-keys -"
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
        """Open the backups, and warn of wrong keys. From then on, no other process may read our memory.

        `warn` gets the warnings. Without it, they are printed. `opener` is one that has read the keys before.

        Raises KeysUnusableError, SealUnsupportedError, ExtraMissingError, and what the flow raises.
        """
        unseal_one, opened = opener or self.opener(stop, reporter), []
        for source in sources:
            opened.append(unseal_one(source))
            _warn_of_faults(source, opened[-1].key_checks, warn or partial(_print_warning, reporter))
        check_namespaces(sources, opened, dict.fromkeys(f"{path}/" for path, _ in self.namespaces))
        return opened

    def opener(
        self, stop: Cancellation, reporter: ScopedReporter, *, ask_again: bool = True
    ) -> Callable[[SnapshotSource], Unsealed]:
        """A function that opens one backup after another, and raises as `unseal_all`. Keys are read once.

        With `ask_again`, people are asked for other keys if theirs do not open a backup.
        """
        keep_memory_private()
        keep_freed_memory(KEPT_BLOCK)
        aes = load_aes_gcm()
        root = GivenShares(self.unseal_keys, "", aes, stop, reporter)
        children = {
            f"{path}/": GivenShares(
                [place for each, place in self.namespaces if each == path], f"{path}/", aes, stop, reporter
            )
            for path, _ in self.namespaces
        }
        whole_keys = cache(partial(self._find_whole_keys, aes))
        refused: set[bytes] = set()

        def unseal_one(source: SnapshotSource) -> Unsealed:
            checks, blobs = list[KeyCheck](), list[bytes]()

            def find(shares: GivenShares, barrier: SealedBarrier) -> SealKey | None:
                blobs.append(barrier.seal_blob)
                if shares is root and not self.unseal_keys:
                    return _any_of(whole_keys(_seal_of(barrier).type), checks, barrier)
                return _find_shared_key(shares, checks, barrier, ask_again=ask_again)

            finders = {path: partial(find, shares) for path, shares in children.items()}
            try:
                opened = unseal(source, partial(find, root), aes, finders)
            except _MAY_BE_DAMAGE:
                if blobs and blobs[-1] in refused:
                    raise  # another backup has the same bytes, so they are no damage
                refused.update(blobs[-1:])
                with unless_damaged(source, *_MAY_BE_DAMAGE):
                    raise
            opened.key_checks, opened.shares = tuple(checks), root.needed
            return opened

        return unseal_one

    def _find_whole_keys(self, aes: AesGcm, seal_type: str) -> list[SealKey]:
        """The keys for an automatic seal."""
        if self.kms:
            return [self._find_key_service(seal_type, key, aes) for key in self.kms]
        if self.static_key:
            _check_seal(seal_type, "static", "--static-key")
            static = (
                read_static_key(read_bytes(file, f"read the static key in {file}"))
                for file in self.static_key
            )
            return [LocalSealKey([key], aes) for key in static]
        _check_seal(seal_type, "transit", "--transit")
        return [self._find_transit_key(url) for url in self.transit]

    def _find_transit_key(self, url: str) -> SealKey:
        from bao_backup.adapters.openbao.transit import TransitSealKey

        if self.transit_token is None:
            hint = "pass --transit-token FILE"
            raise ConfigurationError("open the backup's seal", "--transit needs a token", hint=hint)
        token = read_text(self.transit_token, f"read the transit token in {self.transit_token}").strip()
        return TransitSealKey(parse_transit_url(url), token, str(self.transit_ca or ""))

    def _find_key_service(self, seal_type: str, key: str, aes: AesGcm) -> SealKey:
        from bao_backup.adapters.keys.key_services import KEY_SERVICES

        if seal_type not in KEY_SERVICES:
            why = f"the backup's seal is of type {seal_type}, but --kms is for {', '.join(KEY_SERVICES)}"
            raise KeysUnusableError(
                "open the backup's seal", why, hint="use the key option that matches the backup's seal"
            )
        endpoint = check_confidential(self.kms_endpoint) if self.kms_endpoint else ""
        return EnvelopeSealKey(KEY_SERVICES[seal_type](key, endpoint), aes)


def _any_of(keys: Sequence[SealKey], checks: list[KeyCheck], barrier: SealedBarrier) -> SealKey:
    """The key of an automatic seal. `checks` gets the result for each of several keys."""
    if len(keys) > 1:
        checks.append(check_whole_keys([key.decrypt(barrier.blobs) is not None for key in keys]))
    return AnySealKey([key.decrypt for key in keys])


def _find_shared_key(
    shares: GivenShares, checks: list[KeyCheck], barrier: SealedBarrier, *, ask_again: bool
) -> SealKey | None:
    """The key of a Shamir seal. `checks` gets the result for each share."""
    seal = _seal_of(barrier)
    _check_seal(seal.type, SHAMIR, "--namespace-keys" if barrier.prefix else "--unseal-keys")
    found = shares.open(seal, barrier.blobs, ask_again=ask_again)
    if found is None:
        return None
    checks.append(found[1])
    return found[0]


def _seal_of(barrier: SealedBarrier) -> Seal:
    seal = barrier.seal
    if seal is None:
        raise KeysUnusableError("determine the backup's seal type", "the backup has no seal configuration")
    if seal.type in UNSUPPORTED:
        raise SealUnsupportedError(
            "open the backup's seal", f"the seal's key is in {UNSUPPORTED[seal.type]}, which is not supported"
        )
    return seal


def _warn_of_faults(source: SnapshotSource, checks: Sequence[KeyCheck], warn: Callable[[str], None]) -> None:
    for check in checks:
        if check.faults:
            of = f"the namespace {check.namespace} of " if check.namespace else ""
            warn(f"for {of}{source.name}, {check.faults}; the other keys open it")


def _print_warning(reporter: ScopedReporter, warning: str) -> None:
    with reporter.aside():
        print_message(f"warning: {warning}")


def _check_seal(seal_type: str, expected: str, option: str) -> None:
    if seal_type != expected:
        why = f"the backup's seal is of type {seal_type}, but {option} is for {expected}"
        raise KeysUnusableError(
            "open the backup's seal", why, hint="use the key option that matches the backup's seal"
        )
