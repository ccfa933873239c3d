"""Gets the unseal keys of one seal from files, a pipe or prompts, and finds those that open it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from bao_backup.adapters.keys.unseal_keys import list_shares, read_shares
from bao_backup.core.attestations.opened import KeyCheck
from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.barrier.key_encoding import wrapping_of_word
from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.core.barrier.shamir import find_seal_key
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.snapshot.seal_blob import SealBlob
from bao_backup.executor.keys.files import read_key_files
from bao_backup.flows.cancellation import Cancellation
from bao_backup.ports import SealKey
from bao_backup.terminal.confirm import is_terminal
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.terminal.secret_prompt import ask_hidden

ASKED = "-"


class GivenShares:
    """Provides the unseal keys for the root namespace or a sealable one.

    Each location is read only once, since it may be a pipe.
    """

    def __init__(
        self, places: Sequence[str], namespace: str, aes: AesGcm, stop: Cancellation, reporter: ScopedReporter
    ) -> None:
        """`locations` are files, folders or "-". `namespace` is such as "team/", or empty for the root."""
        self._places = list(dict.fromkeys(places))
        self._namespace = namespace
        self._aes = aes
        self._stop = stop
        self._reporter = reporter
        self._read: list[bytes | KeysUnusableError] | None = None
        self._typed: list[bytes] = []
        #: As many valid keys as the last opened seal needs.
        self.needed: tuple[bytes, ...] = ()

    def open(
        self, seal: Seal, blobs: Sequence[SealBlob], *, ask_again: bool = True
    ) -> tuple[SealKey, KeyCheck] | None:
        """Return the seal key and the result for each provided key, or None if they do not open the seal.

        With `reprompt`, the user is prompted again if the keys typed for another backup do not open this one.
        Raises KeysUnusableError.
        """
        should_prompt = ASKED in self._places and is_terminal() and (ask_again or not self._typed)
        if self._read is None:
            locations = [place for place in self._places if place != ASKED or not should_prompt]
            self._read = [share for location in locations for share in list_shares(_read_place(location))]
        elif should_prompt:
            with suppress(KeysUnusableError):
                if result := self._find([*self._read, *self._typed], seal, blobs):
                    return result
        if should_prompt:
            self._typed = self._ask(len(self._read) + 1, seal.threshold)
        return self._find([*self._read, *self._typed], seal, blobs)

    def _find(
        self, given: Sequence[bytes | KeysUnusableError], seal: Seal, blobs: Sequence[SealBlob]
    ) -> tuple[SealKey, KeyCheck] | None:
        """Search the provided shares for the seal key, and remember the quorum.

        If the other shares suffice, a malformed one only counts as wrong. Otherwise its error is raised.
        """

        def opens(key: bytes) -> bool:
            return LocalSealKey([key], self._aes).decrypt(blobs) is not None

        malformed = next((share for share in given if isinstance(share, KeysUnusableError)), None)
        shares = [share if isinstance(share, bytes) else b"" for share in given]
        try:
            result = find_seal_key(shares, seal, opens, self._namespace)
        except KeysUnusableError as error:
            raise malformed or error from None
        if result is None and malformed is not None:
            raise malformed
        if result is None:
            return None
        key, check = result
        self.needed = tuple(shares[position - 1] for position in check.right[: seal.threshold])
        return LocalSealKey([key], self._aes), check

    def _ask(self, first: int, threshold: int) -> list[bytes]:
        """Prompt for the keys numbered `first` to `threshold`, but for at least one."""
        last = max(first, threshold)
        namespace_suffix = f" of the namespace {self._namespace[:-1]}" if self._namespace else ""
        typed: list[bytes] = []
        with self._reporter.aside():
            while (number := first + len(typed)) <= last:
                share = ask_share(f"Unseal key {number} of {last}{namespace_suffix}", self._stop)
                # If files have enough keys, a repeated one does no harm, and the user may have no other.
                if first <= threshold and share in (*(self._read or ()), *typed):
                    print_message("That key was already entered. Enter another one.")
                else:
                    typed.append(share)
        return typed


def _read_place(place: str) -> bytes | dict[str, bytes]:
    return read_key_files(None if place == ASKED else Path(place))


def ask_share(question: str, stop: Cancellation) -> bytes:
    """Prompt until the answer is a well-formed share. Input is hidden, and cleared between key holders."""
    while True:
        answer = ask_hidden(f"{question} (will be hidden): ", stop)
        with suppress(KeysUnusableError):
            shares = read_shares(answer.encode(errors="replace"), recovery=True)
            if len(shares) == 1:
                return shares[0]
        if problem := wrapping_of_word(answer):
            print_message(f"That key {problem.state}; {problem.hint}")
        else:
            print_message(
                "That is not an unseal key. Expected 32 or 33 bytes in hex or base64, as operator init "
                "printed it."
            )
