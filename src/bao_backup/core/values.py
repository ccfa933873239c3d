"""The base of all frozen values, and the type of decoded times.

Times are aware and in UTC, sizes are bytes, digests are lower-case hex SHA-256. JSON names are
camelCase, as in the documents.
"""

from datetime import datetime
from typing import Annotated

import msgspec


class Value(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """A frozen value with a JSON form."""


#: A time from JSON. A time without a zone is refused when it is decoded.
Moment = Annotated[datetime, msgspec.Meta(tz=True)]
