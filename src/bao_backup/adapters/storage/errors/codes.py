"""The types and helpers for error code tables. Each provider has its table in its own `codes` module."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from bao_backup.adapters.storage.errors.patterns import ErrorMeaning
from bao_backup.core.errors.storage import StorageError


class CodeRow(NamedTuple):
    """One error code of a store or an identity service."""

    #: The usual HTTP status. Only the code is compared.
    status: int
    #: As the service spells it: <Code> in an XML response, `reason` or `error` in a JSON response.
    code: str
    meaning: ErrorMeaning
    #: Text in the response that distinguishes it from others with the same code. Such rows come first.
    #: A store's errors also quote the bucket and the key, so a bare word could match a name.
    phrase: str = ""


class StoreErrors(NamedTuple):
    """A provider's error codes, and the permissions that its operations require."""

    codes: tuple[CodeRow, ...] = ()
    #: Action -> the permissions that it needs, as the provider calls them.
    permissions: Mapping[str, str] = {}


#: For requests to services other than stores.
NO_STORE_ERRORS = StoreErrors()


def rows(status: int, meaning: ErrorMeaning, *codes: str) -> tuple[CodeRow, ...]:
    """Build the rows for several codes with the same meaning."""
    return tuple(CodeRow(status, code, meaning) for code in codes)


def row(status: int, code: str, type_: type[StorageError], why: str, hint: str | None = None) -> CodeRow:
    """Build the row for a single code."""
    return CodeRow(status, code, ErrorMeaning(type_, why, hint))


def find_row(table: Iterable[CodeRow], code: str, text: str) -> CodeRow | None:
    """Return the first row that matches an error response, or None.

    Args:
        table: the rows of the service that responded.
        code: the error code of the response. Empty if it has none.
        text: the response body, or obstore's description of it.
    """
    return next((row for row in table if row.code == code and row.phrase in text), None)
