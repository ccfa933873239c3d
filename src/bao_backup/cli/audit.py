"""Defines which commands write to the audit trail, and which of their parameters are recorded."""

import functools
import re
from collections.abc import Callable
from typing import Any

import click

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.redaction import hide_secrets

#: Commands that add, change or delete backups, read secrets, or change a server.
AUDITED_COMMANDS = frozenset(
    {
        "backup",
        "restore",
        "root-token",
        "prune",
        "accept",
        "pin",
        "unpin",
        "trigger",
        "drill",
        "prove",
        "reseal",
        "copy",
        "discard",
        "browse",
        "secrets list",
        "secrets get",
        "secrets diff",
        "secrets history",
        "secrets restore",
    }
)
#: Parameters that should hold no secret: which backup and secret is meant, and what was overridden.
RECORDED_PARAMETERS = frozenset(
    {
        "cluster",
        "key",
        "more_keys",
        "what",
        "old",
        "new",
        "path",
        "namespace",
        "version",
        "field",
        "raw",
        "latest",
        "before",
        "file",
        "force",
        "accept_other_keys",
        "no_safety_backup",
        "find_out",
        "yes",
        "dry_run",
        "cluster_id",
        "good",
        "moved",
        "untrusted",
        "kind",
        "until",
        "reason",
        "kubernetes",
        "follow_leader",
        "recursive",
        "overwrite",
        "since",
        "values",
    }
)
#: A value that was taken for a path has only one slash after the scheme.
_URL_PATTERN = re.compile(r"\w+:/\S*")


def add_audit(command: click.Command, name: str) -> None:
    """Make this command write audit records, if it is audited. Idempotent."""
    callback = command.callback
    if name in AUDITED_COMMANDS and callback is not None and not hasattr(callback, "audited"):
        command.callback = _wrap_with_audit(callback, name)


def _wrap_with_audit(callback: Callable[..., Any], name: str) -> Callable[..., Any]:
    @functools.wraps(callback)
    def with_trail(*arguments: Any, **options: Any) -> Any:
        from bao_backup.adapters.audit_trail import write_audit_record

        parameters = click.get_current_context().params
        recorded = {
            key: list(map(_redact, value)) if isinstance(value, tuple) else _redact(value)
            for key, value in parameters.items()
            if key in RECORDED_PARAMETERS and value
        }
        write_audit_record(name, recorded, "started")
        try:
            code = callback(*arguments, **options)
        except BaoBackupError as error:
            write_audit_record(name, recorded, error.reason)
            raise
        write_audit_record(name, recorded, f"exit code {code}" if code else "done")
        return code

    with_trail.audited = True  # type: ignore[attr-defined]
    return with_trail


def _redact(value: object) -> str:
    """Return a value without secrets and URLs. Of a backup's URL, the name of the backup remains."""
    from bao_backup.core.catalog.name_matching import parse_backup_path

    def shorten(url: re.Match[str]) -> str:
        return parse_backup_path(url[0]).rpartition("/")[2] or "URL"

    return hide_secrets(_URL_PATTERN.sub(shorten, str(value)))
