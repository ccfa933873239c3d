"""The record in which the package of a provider offers its store."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

from bao_backup.adapters.storage.credentials.reload import Again
from bao_backup.core.documents.target import Target
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.ports import Store


class StoreAdapter(NamedTuple):
    """What `open.py` in the package of a provider defines as `ADAPTER`.

    Credentials are from `core.storage.find_credentials`. The functions raise ConfigurationError.
    """

    #: Opens the store; nothing is sent yet. The last argument reads the credentials again.
    open: Callable[[Target, Mapping[str, str], Again | None], Store]
    #: Names the identity that `open` would use. The last argument is the action, for errors.
    login_in_words: Callable[[Target, Mapping[str, str], str], str] = lambda *_: ""
    #: When these credentials end, as far as they say it themselves.
    expiries: Callable[[Target, Mapping[str, str]], tuple[Expiry, ...]] = lambda *_: ()
