"""The entry points that each storage provider's package exports."""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from bao_backup.adapters.storage.credentials.reload import CredentialReloader
from bao_backup.core.documents.target import Target
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.ports import Store


class StoreAdapter(NamedTuple):
    """A provider's entry points. Its `open.py` defines an instance named `ADAPTER`.

    Credentials are from `core.storage.settings.find_credentials`. The functions raise ConfigurationError.
    """

    #: Opens the store without sending anything. The last argument reloads the credentials.
    open: Callable[[Target, Mapping[str, str], CredentialReloader | None], Store]
    #: Names the identity that `open` would use. The last argument is the action, for errors.
    describe_login: Callable[[Target, Mapping[str, str], str], str] = lambda *_: ""
    #: Returns when the credentials expire, if they contain that information.
    expiries: Callable[[Target, Mapping[str, str]], tuple[Expiry, ...]] = lambda *_: ()
