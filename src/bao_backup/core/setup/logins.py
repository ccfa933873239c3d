"""The AppRoles of a production set-up, and whether those on a server match them."""

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.policies.from_document import policy_request_for_document
from bao_backup.core.policies.openbao import acl_rules, to_hcl
from bao_backup.core.policies.openbao_roles import token_settings
from bao_backup.core.policies.request import Accounts, Purpose

DEFAULT_ROLE_PREFIX = "bao"
#: Defaults of the server. With other values, a login that works today would stop working, or need no secret.
_REQUIRED_DEFAULTS = {
    "bind_secret_id": True,
    "secret_id_ttl": 0,
    "secret_id_num_uses": 0,
    "token_num_uses": 0,
}
_COMMENTS_AND_SPACES = re.compile(r"#.*|\s")


class AppRole(NamedTuple):
    """A role, and the policy of the same name."""

    name: str
    policy: str
    #: In the form that the server reports.
    settings: Mapping[str, Any]

    @property
    def path(self) -> str:
        """The API path of the role."""
        return f"auth/approle/role/{self.name}"

    @property
    def policy_path(self) -> str:
        """The API path of the policy."""
        return f"sys/policies/acl/{self.name}"

    def has_policy(self, text: str) -> bool:
        """Whether this is the role's policy, apart from comments and spacing."""
        return _COMMENTS_AND_SPACES.sub("", text) == _COMMENTS_AND_SPACES.sub("", self.policy)

    def differing_settings(self, existing: Mapping[str, Any]) -> list[str]:
        """Return the names of the settings in which a server's role differs from this one."""
        return [name for name, value in self.settings.items() if existing.get(name) != value]


def define_role(document: OpenBaoCluster, purpose: Purpose, prefix: str) -> AppRole:
    """Return the role that `bao-backup policy server` prints for this purpose."""
    request = policy_request_for_document(document, purpose, Accounts("", ""))
    name = f"{prefix}-{purpose}"
    return AppRole(name, to_hcl(acl_rules(request)), token_settings(request, name) | _REQUIRED_DEFAULTS)
