"""The quotas of a running server (https://openbao.org/api-docs/system/rate-limit-quotas/)."""

from __future__ import annotations

from collections.abc import Iterator

from bao_backup.adapters.openbao.recovery.kind import Fields
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.plan import Right
from bao_backup.core.recovery.quotas import QUOTAS


class QuotaFolder(Fields):
    """All quotas. A name begins with the quota's type."""

    has_schema = False  # each type has its own

    def __init__(self, session: Session) -> None:
        super().__init__(session, "", QUOTAS)
        self.defaults = {"group_by": "ip"}

    def names(self) -> Iterator[str]:
        """None: the other quotas belong to other mounts."""
        return iter(())

    def why_not_restorable(self, quota: Item) -> str:
        """What the token or the server lacks for a quota. Empty if it can be restored."""
        try:
            self._session.read(quota.name)
            lacking = self.lacking([Right(quota.name, "update")])
        except SecretNotWrittenError as error:
            return error.why
        return f"the token lacks {lacking[0]}" if lacking else ""
