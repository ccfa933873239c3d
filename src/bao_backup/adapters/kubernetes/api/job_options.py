"""Options of the manager that apply to every Job."""

from typing import Literal

from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.values import Value

#: The default audience of tokens for OpenBao, as in the OpenBao operator.
DEFAULT_AUDIENCE = "openbao-internal"


class JobOptions(Value, frozen=True, kw_only=True):
    """Options for the Jobs of all clusters. None of them is secret."""

    #: The manager's own image, for documents without `spec.backup.image`.
    image: str
    image_pull_policy: Literal["Always", "IfNotPresent", "Never"] = "IfNotPresent"
    #: Names of Secrets in each cluster's own namespace.
    image_pull_secrets: tuple[str, ...] = ()
    #: For documents that name no audience.
    audience: str = DEFAULT_AUDIENCE
    #: Let OpenShift assign user and group IDs, which differ per namespace.
    openshift: bool = False
    #: Whether runs get a NetworkPolicy.
    network_policy: bool = True
    #: The limits on what documents may use.
    allowlist: Allowlist = Allowlist()
