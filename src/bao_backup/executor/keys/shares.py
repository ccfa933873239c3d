"""Gets the unseal keys of one seal from files, a pipe or prompts, and finds those that open it."""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from bao_backup.adapters.keys.unseal_keys import read_shares, read_shares_or_errors
from bao_backup.core.attestations.opened import KeyCheck
from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.barrier.key_encoding import detect_wrapped_key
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
from bao_backup.terminal.secret_prompt import prompt_secret

PROMPT_OR_STDIN = "-"


class ShareProvider:
    """Provides the unseal keys for the root namespace or a sealable one.

    Each location is read only once, since it may be a pipe.
    """

    def __init__(
        self,
        locations: Sequence[str],
        namespace: str,
        aes: AesGcm,
        stop: Cancellation,
        reporter: ScopedReporter,
    ) -> None:
        """`locations` are files, folders or "-". `namespace` is such as "team/", or empty for the root."""
        self._locations = list(dict.fromkeys(locations))
        self._namespace = namespace
        self._aes = aes
        self._stop = stop
        self._reporter = reporter
        self._file_shares: list[bytes | KeysUnusableError] | None = None
        self._typed_shares: list[bytes] = []
        #: As many valid keys as the last opened seal needs.
        self.quorum: tuple[bytes, ...] = ()

    def open_seal(
        self, seal: Seal, blobs: Sequence[SealBlob], *, reprompt: bool = True
    ) -> tuple[SealKey, KeyCheck] | None:
        """Find the key of a Shamir seal from the provided shares, prompting for shares if necessary.

        Returns the seal key and which shares were right or wrong, or None if the shares do not open the seal.

        Files are read on the first call only. Later calls first try the shares that were typed for an earlier
        backup. If those fail and `reprompt` is set, the user is prompted again. Raises KeysUnusableError.
        """
        should_prompt = (
            PROMPT_OR_STDIN in self._locations and is_terminal() and (reprompt or not self._typed_shares)
        )
        if self._file_shares is None:
            locations = [
                location for location in self._locations if location != PROMPT_OR_STDIN or not should_prompt
            ]
            self._file_shares = [
                share for location in locations for share in read_shares_or_errors(self._read(location))
            ]
        elif should_prompt:
            with suppress(KeysUnusableError):
                if result := self._find_seal_key([*self._file_shares, *self._typed_shares], seal, blobs):
                    return result
        if should_prompt:
            self._typed_shares = self._prompt_for_shares(len(self._file_shares) + 1, seal.threshold)
        return self._find_seal_key([*self._file_shares, *self._typed_shares], seal, blobs)

    def _find_seal_key(
        self, provided: Sequence[bytes | KeysUnusableError], seal: Seal, blobs: Sequence[SealBlob]
    ) -> tuple[SealKey, KeyCheck] | None:
        """Search the provided shares for the seal key, and keep enough valid shares in `quorum`.

        A malformed share is represented by its error. That error is raised only if the remaining shares do
        not open the seal.
        """

        def opens(key: bytes) -> bool:
            return LocalSealKey([key], self._aes).decrypt(blobs) is not None

        malformed = next(
            (share.detached() for share in provided if isinstance(share, KeysUnusableError)), None
        )
        shares = [share if isinstance(share, bytes) else b"" for share in provided]
        try:
            result = find_seal_key(shares, seal, opens, self._namespace)
        except KeysUnusableError as error:
            raise malformed or error from None
        if result is None and malformed is not None:
            raise malformed
        if result is None:
            return None
        key, check = result
        self.quorum = tuple(shares[position - 1] for position in check.right[: seal.threshold])
        return LocalSealKey([key], self._aes), check

    def _prompt_for_shares(self, first: int, threshold: int) -> list[bytes]:
        """Prompt for the shares that are still needed to reach `threshold`, but for at least one.

        `first` is the number shown in the first prompt: 3 if files have provided two shares.
        """
        last = max(first, threshold)
        namespace_suffix = f" of the namespace {self._namespace[:-1]}" if self._namespace else ""
        typed: list[bytes] = []
        with self._reporter.hide_progress():
            while (number := first + len(typed)) <= last:
                share = prompt_for_share(f"Unseal key {number} of {last}{namespace_suffix}", self._stop)
                # If files have enough keys, a repeated one does no harm, and the user may have no other.
                if first <= threshold and share in (*(self._file_shares or ()), *typed):
                    print_message("That key was already entered. Enter another one.")
                else:
                    typed.append(share)
        return typed

    def _read(self, location: str) -> bytes | dict[str, bytes]:
        if location != PROMPT_OR_STDIN:
            return read_key_files(Path(location))
        with self._stop.stall_timeout_paused():  # the pipe may wait for key holders
            return read_key_files(None)


def prompt_for_share(prompt: str, stop: Cancellation) -> bytes:
    """Prompt until the answer is a well-formed share. Input is hidden, and cleared between key holders."""
    while True:
        answer = prompt_secret(f"{prompt} (will be hidden): ", stop)
        with suppress(KeysUnusableError):
            shares = read_shares(answer.encode(errors="replace"), allow_recovery=True)
            if len(shares) == 1:
                return shares[0]
        if problem := detect_wrapped_key(answer):
            print_message(f"That key {problem.description}; {problem.hint}")
        else:
            print_message(
                "That is not an unseal key. Expected 32 or 33 bytes in hex or base64, as operator init "
                "printed it."
            )
