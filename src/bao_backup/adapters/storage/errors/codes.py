"""The form of the tables of error codes. Each provider's package has its own table, in `codes`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from bao_backup.adapters.storage.errors.patterns import SignMeaning
from bao_backup.core.errors.storage import StorageError


class CodeRow(NamedTuple):
    """One error code of a store or an identity service."""

    #: The usual HTTP status. Only the code is compared.
    status: int
    #: As the service writes it: <Code> of an answer in XML, `reason` or `error` of one in JSON.
    code: str
    meaning: SignMeaning
    #: A text in the answer that distinguishes it from others with the same code. Such rows come first.
    says: str = ""


class StoreErrors(NamedTuple):
    """What is known about the refusals of one provider's store."""

    codes: tuple[CodeRow, ...] = ()
    #: Action -> the permissions that it needs, as the provider calls them.
    permissions: Mapping[str, str] = {}


#: For requests to other services than stores.
NO_STORE = StoreErrors()


def rows(status: int, meaning: SignMeaning, *codes: str) -> tuple[CodeRow, ...]:
    """Rows for several codes with the same meaning."""
    return tuple(CodeRow(status, code, meaning) for code in codes)


def row(status: int, code: str, type_: type[StorageError], why: str, hint: str | None = None) -> CodeRow:
    """A row for a single code."""
    return CodeRow(status, code, SignMeaning(type_, why, hint))


def find_row(table: Iterable[CodeRow], code: str, text: str) -> CodeRow | None:
    """The first matching row.

    Args:
        table: the rows of the service that answered.
        code: the error code of the answer. Empty if it has none.
        text: the answer, or the library's description of it.
    """
    return next((row for row in table if row.code == code and row.says in text), None)
