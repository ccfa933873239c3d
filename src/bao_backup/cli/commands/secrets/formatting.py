"""Formats secrets like `kv get`."""

from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any

import msgspec

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.kv import Secret

_COLUMN_GAP = "    "


def format_secret(mount: Mount, name: str, secret: Secret) -> str:
    """Format a whole secret: its path and metadata if the engine has versions, and its fields."""
    if mount.is_policies:  # as `policy read`
        return str(secret.data["policy"]).replace("\r\n", "\n").strip()
    parts = []
    if secret.state is not None:
        state = secret.state
        path = f"{mount.path}data/{name}"
        metadata = {
            "created_time": state.created_time,
            "custom_metadata": secret.custom or None,
            "deletion_time": state.deletion_time or "n/a",
            "destroyed": state.destroyed,
            "version": state.version,
        }
        parts = [_format_titled_line("Secret Path", path), _format_table("Metadata", metadata)]
    return "\n\n".join([*parts, _format_table("Data", secret.data)])


def secret_json(secret: Secret) -> dict[str, Any]:
    """Return the secret in the shape of the API's response, so that the same filters work."""
    if secret.state is None:
        return {"data": secret.data}
    state = secret.state
    metadata = {
        "created_time": state.created_time,
        "custom_metadata": secret.custom or None,
        "deletion_time": state.deletion_time,
        "destroyed": state.destroyed,
        "version": state.version,
    }
    return {"data": {"data": secret.data, "metadata": metadata}}


def format_value(value: Any, *, rounded: bool = False) -> str:
    """Format a value as Go does: true, <nil>, [a b], map[k:v].

    With `rounded`, numbers pass through a 64-bit float, as they do in KV version 2.
    """
    if value is None:
        return "<nil>"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int | msgspec.Raw):  # Raw: a fraction
        number = str(value) if isinstance(value, int) else bytes(value).decode()
        return _format_float(float(number)) if rounded else number
    if isinstance(value, Mapping):
        entries = (f"{key}:{format_value(value[key], rounded=rounded)}" for key in sorted(value))
        return f"map[{' '.join(entries)}]"
    if isinstance(value, Sequence) and not isinstance(value, str):
        return f"[{' '.join(format_value(element, rounded=rounded) for element in value)}]"
    return str(value)


def _format_float(number: float) -> str:
    """Format a float like Go's JSON encoder: the fewest digits, and an exponent only for extreme values."""
    notation = "f" if not number or 1e-6 <= abs(number) < 1e21 else "e"
    return format(Decimal(repr(number)).normalize(), notation)


def _format_table(title: str, rows: Mapping[str, Any]) -> str:
    """Format a key-value table below a title of the same width."""
    width = max([len("Key"), *map(len, rows)])
    lines = [("Key", "Value"), ("---", "-----"), *((key, format_value(rows[key])) for key in sorted(rows))]
    body = "\n".join(f"{key:<{width}}{_COLUMN_GAP}{value}" for key, value in lines)
    heading = _format_title(title, width + len(_COLUMN_GAP) + len("Value"))
    return f"{heading}\n{body}"


def _format_titled_line(title: str, line: str) -> str:
    return f"{_format_title(title, len(line))}\n{line}"


def _format_title(title: str, width: int) -> str:
    """Center a title between equals signs, with at least two on each side."""
    side = "=" * max(2, (width - len(title) - 2) // 2)
    return f"{side} {title} {side}"
