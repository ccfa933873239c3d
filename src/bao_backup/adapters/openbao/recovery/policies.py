"""The ACL policies of a namespace in a running server (https://openbao.org/api-docs/system/policies/)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from functools import cached_property

from bao_backup.adapters.openbao.recovery.folder import ServerFolder, digest_of
from bao_backup.core.barrier.mounts import POLICIES
from bao_backup.core.recovery.item import Item, differing
from bao_backup.core.recovery.plan import REPLACED, Found, Presence, Right
from bao_backup.core.recovery.policies import policy_fields

#: The check-and-set value for a policy that must not exist yet. Only OpenBao checks it.
_NEW = -1


class PolicyFolder(ServerFolder):
    """The policies whose names begin with the folder."""

    def names(self) -> Iterator[str]:
        """The names of all policies but `root`, which is not stored. Servers list them without folders."""
        names = (name for name in self._session.list(self._engine) if name != "root")
        return (name.removeprefix(self._folder) for name in names if name.startswith(self._folder))

    def look(self, item: Item) -> Found:
        """Compare the rules, and the options that the server knows."""
        answer = self._session.read(self.path(item.name))
        if answer is None:
            return Found(Presence.MISSING, plan_warning=self._lockout_warning(item))
        fields = policy_fields(answer)
        known = item.data if "version" in answer else {"policy": item.data["policy"]}
        changed = ["rules" if name == "policy" else name for name in differing(known, fields)]
        state = {"digest": digest_of(fields), "cas": answer.get("version")}
        if not changed:
            return Found(Presence.SAME, state)
        note = f"different {', '.join(changed)} on the server"
        if self._folder + item.name == "default":
            note += "; logins get this policy unless their role opts out"
        return Found(Presence.DIFFERENT, state, note, loss=REPLACED, plan_warning=self._lockout_warning(item))

    def _lockout_warning(self, item: Item) -> str:
        if self._folder + item.name not in self._own_policies:
            return ""
        return (
            f"this restore's token has the policy {self.path(item.name)}, and the backup's rules apply "
            "immediately: if they allow less, later writes fail and you may need a different login"
        )

    @cached_property
    def _own_policies(self) -> Collection[str]:
        """The policies of this namespace that the session's token has, as far as it may know them."""
        namespace = self._engine.removesuffix(POLICIES)
        token = self._session.read(f"{namespace}auth/token/lookup-self", optional=True) or {}
        if token.get("namespace_path", "") != namespace:
            return ()
        return {*(token.get("policies") or ()), *(token.get("identity_policies") or ())}

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """Servers ask for `update` also for a new policy."""
        return [Right(self.path(item.name), "update")]

    def write(self, item: Item, found: Found) -> str:
        """Send the policy."""
        version = found.state.get("cas", _NEW)
        return self._session.post(
            self.path(item.name), item.data | ({} if version is None else {"cas": version})
        )
