"""Restores the ACL policies and password policies of a namespace to a running server.

See https://openbao.org/api-docs/system/policies/ and https://openbao.org/api-docs/system/policies-password/.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.responses import is_unknown_token
from bao_backup.adapters.openbao.secrets.engine_parts import ObjectPart, StoredEngine
from bao_backup.adapters.openbao.secrets.folder import ServerFolder, hash_fields
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.barrier.mounts import POLICIES
from bao_backup.core.secrets.fields import unknown_format_item
from bao_backup.core.secrets.item import Item, Stage, differing_keys
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.plan import UNVERSIONED_LOSS, Comparison, PathCapability, Presence
from bao_backup.core.secrets.policies import policy_fields

#: The check-and-set value for a policy that must not exist yet. Only OpenBao checks it.
_CAS_MUST_NOT_EXIST = -1
#: A key in `Item.settings`. If true, a `default` policy that nobody has written yet counts as missing.
REPLACES_INITIAL_DEFAULT = "replacesInitialDefault"

#: In an item's `needs`, a kind names a policy by this path alone. Its namespace is added later.
PASSWORD_POLICIES = "sys/policies/password/"  # noqa: S105 - a path
_STORAGE_FOLDER = "password_policy/"


class PolicyFolder(ServerFolder):
    """The policies whose names begin with the folder."""

    def names(self) -> Iterator[str]:
        """Return the names of all policies except `root`, which is not stored. Servers return a flat list."""
        names = (name for name in self._session.list(self._engine) if name != "root")
        return (name.removeprefix(self._folder) for name in names if name.startswith(self._folder))

    def compare(self, item: Item) -> Comparison:
        """Compare the rules, and the options that the server supports."""
        response = self._session.read(self.path(item.name))
        if response is None:
            return Comparison(Presence.MISSING, plan_warning=self._lockout_warning(item))
        fields = policy_fields(response)
        supported = item.data if "version" in response else {"policy": item.data["policy"]}
        changed = ["rules" if name == "policy" else name for name in differing_keys(supported, fields)]
        state = {"digest": hash_fields(fields), "cas": response.get("version")}
        if not changed:
            return Comparison(Presence.SAME, state)
        note = f"different {', '.join(changed)} on the server"
        presence = Presence.DIFFERENT
        if self._folder + item.name == "default":
            note += "; logins get this policy unless their role opts out"
            # A restore that stopped after it created the namespace has left the initial version.
            if item.settings.get(REPLACES_INITIAL_DEFAULT) and response.get("version") == 1:
                presence = Presence.MISSING
        return Comparison(
            presence, state, note, loss=UNVERSIONED_LOSS, plan_warning=self._lockout_warning(item)
        )

    def _lockout_warning(self, item: Item) -> str:
        """Return a warning if the restore's own token has this policy, or ""."""
        if self._folder + item.name not in self._token_policies:
            return ""
        return (
            f"this restore's token has the policy {self.path(item.name)}, and the backup's rules apply "
            "immediately: if they allow less, later writes fail and you may need a different login"
        )

    @cached_property
    def _token_policies(self) -> Collection[str]:
        """The session token's policies in this namespace, if the token may look itself up."""
        namespace = self._engine.removesuffix(POLICIES)
        token = self._session.read(f"{namespace}auth/token/lookup-self", optional=True) or {}
        if token.get("namespace_path", "") != namespace:
            return ()
        return {*(token.get("policies") or ()), *(token.get("identity_policies") or ())}

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` on the policy, which servers require even for a new one."""
        return [PathCapability(self.path(item.name), "update")]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Send the policy."""
        version = comparison.state.get("cas", _CAS_MUST_NOT_EXIST)
        body = item.data if version is None else item.data | {"cas": version}
        return self._session.post(self.path(item.name), body)


class PasswordPolicies(ObjectPart):
    """The password policies of a namespace. They are loaded from the records of its system mount."""

    stage = Stage.RESTRICTION
    blocks = False
    defaults: Mapping[str, Any] = {"entropy_source": "platform"}

    def __init__(self, session: Session, namespace: str) -> None:
        super().__init__(session, namespace, PASSWORD_POLICIES)

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the policies from their records, which have the same fields as the API."""
        records: Iterable[tuple[str, bytes | None]]
        records = (
            backup.records(_STORAGE_FOLDER)
            if name is None
            else [(name, backup.record(_STORAGE_FOLDER + name))]
        )
        for policy_name, text in records:
            if text is not None:
                fields = parse_json_object(text)
                yield Item(policy_name, fields) if fields else unknown_format_item(policy_name)

    def read(self, name: str) -> dict[str, Any] | None:
        """Read a policy, or return None if it is missing. Servers report that case as an error."""
        if self._session.is_absent(self.path(name)) or self._read_status_code(name) == 404:
            return None
        return super().read(name)

    def compare(self, item: Item) -> Comparison:
        """Compare a password policy with the server's.

        If the policy is only included because an engine uses it (`item.implicit`), a denied read is not an
        error. This lets a token that is limited to one engine restore that engine.
        """
        if not item.implicit:
            return super().compare(item)
        if not self._session.is_absent(self.path(item.name)) and self._read_status_code(item.name) == 403:
            note = (
                "the token is not allowed to read it; if it is missing, passwords cannot be generated with it"
            )
            return Comparison(Presence.NOT_COMPARED, note=note)
        comparison = super().compare(item)
        if comparison.presence is Presence.DIFFERENT:
            note = f"{comparison.note}; other engines may use it, so restore it by its own path to replace it"
            return replace(comparison, note=note)
        return comparison

    def _read_status_code(self, name: str) -> int:
        path = self.path(name)
        doing = f"read {path} at {self._session.address}"
        response = self._session.call(doing, "GET", path)
        if is_unknown_token(response):
            raise self._session.request_error(doing, response, f"read on {path}")
        return response.status
