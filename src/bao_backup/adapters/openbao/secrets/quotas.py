"""The quotas of a running server (https://openbao.org/api-docs/system/rate-limit-quotas/)."""

from collections.abc import Iterator

from bao_backup.adapters.openbao.secrets.engine_parts import ObjectPart
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import PathCapability
from bao_backup.core.secrets.quotas import QUOTAS


class QuotaFolder(ObjectPart):
    """All quotas. A name begins with the quota's type."""

    has_schema = False  # each type has its own

    def __init__(self, session: Session) -> None:
        super().__init__(session, "", QUOTAS)
        self.defaults = {"group_by": "ip"}

    def names(self) -> Iterator[str]:
        """Return no names: the server's other quotas belong to other mounts."""
        return iter(())

    def unrestorable_reason(self, quota: Item) -> str:
        """Return why the token or the server cannot restore a quota, or "" if they can."""
        try:
            self._session.read(quota.name)
            missing = self.missing_capabilities([PathCapability(quota.name, "update")])
        except SecretNotWrittenError as error:
            return error.why
        return f"the token lacks {missing[0]}" if missing else ""
