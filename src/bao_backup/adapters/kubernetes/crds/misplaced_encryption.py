"""Makes the CRD refuse an `encryption` that is beside a target instead of in it.

Helm and server-side apply let the API server prune unknown fields without an error, and a rule sees only
declared fields. So the CRD declares this one, although the parser does not know it.
"""

from bao_backup.adapters.kubernetes.crds.schema import Schema

MISPLACED_ENCRYPTION: Schema = {
    "description": "Has no effect here: use target.encryption.",
    "type": "object",
    "nullable": True,
    "x-kubernetes-preserve-unknown-fields": True,  # the manager finds a key under any other name
    "properties": {
        "recipients": {
            "description": "Refused, unless the primary target encrypts.",
            "type": "array",
            "nullable": True,
            "items": {"type": "string"},
        }
    },
}
_MESSAGE = "expected encryption inside the target, as target.encryption: beside it, it encrypts nothing"


def refuse_misplaced_encryption(backup: Schema) -> None:
    """Add the field beside each target in the schema of `spec.backup`, and the rules that refuse it."""
    fields = backup["properties"]
    for owner in (backup, fields["copy"], fields["secondaryTargets"]["items"]):
        owner["properties"]["encryption"] = MISPLACED_ENCRYPTION
    mistakes = {
        "encryption": _has_recipients("self"),
        "copy": f"has(self.copy) && {_has_recipients('self.copy')}",
        "secondaryTargets": (
            f"has(self.secondaryTargets) && self.secondaryTargets.exists(each, {_has_recipients('each')})"
        ),
    }
    backup["x-kubernetes-validations"] += (
        {
            "rule": f"has(self.target.encryption) || !({mistake})",
            "message": _MESSAGE,
            "fieldPath": f".{field}",
        }
        for field, mistake in mistakes.items()
    )


def _has_recipients(owner: str) -> str:
    recipients = f"{owner}.encryption.recipients"
    return f"has({owner}.encryption) && has({recipients}) && {recipients}.size() > 0"
