"""Allowlists for tests."""

import msgspec

from bao_backup.core.admission.allowlist import Allowlist

#: Allows everything, for tests that are not about admission.
EVERYTHING = Allowlist(
    images=("*",),
    service_accounts=("*",),
    volumes=("*",),
    variables=("*",),
    priority_classes=("*",),
    audiences=("*",),
    endpoints=("*",),
    egress_rules=True,
)
#: `EVERYTHING` as the chart's value `allowed`.
ALLOWED_VALUES = msgspec.to_builtins(EVERYTHING)
#: `EVERYTHING` as a manager's command-line option.
ALLOW_EVERYTHING = f"--allowed={msgspec.json.encode(EVERYTHING).decode()}"
