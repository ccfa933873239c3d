"""The base of all frozen values, and the type of decoded times.

Times are aware and in UTC, sizes are bytes, digests are lower-case hex SHA-256. JSON names are
camelCase, as in the documents.
"""

from __future__ import annotations

from datetime import datetime
from typing import Annotated

import msgspec


class Value(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """A frozen value with a JSON form."""


#: A time from JSON. A time without a zone is refused when it is decoded.
Moment = Annotated[datetime, msgspec.Meta(tz=True)]


def prepare_for_threads(*kinds: type) -> None:
    """Build the decoders of nested types that an adapter may decode in several threads. Call it at import.

    msgspec prepares a type when it is first decoded, and crashes the process if another thread decodes the
    type meanwhile (seen with 0.22.0). Flows hold the lock `DECODE_LOCK` instead.
    """
    for kind in kinds:
        msgspec.json.Decoder(kind)
