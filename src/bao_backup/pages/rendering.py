"""Renders the templates. Every value is escaped, and pages load no resources and run no scripts."""

from __future__ import annotations

import re
from base64 import b64encode
from functools import cache
from hashlib import sha256
from importlib.resources import files

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from bao_backup import __version__
from bao_backup.core.catalog.names import display_id
from bao_backup.core.errors.base import printable
from bao_backup.core.formatting import format_age, format_count, format_size, format_time, humanize_duration

_STYLE = files(__package__).joinpath("templates/style.css").read_text(encoding="utf-8")
_STYLE_DIGEST = b64encode(sha256(_STYLE.encode()).digest()).decode()
_TIMESTAMP_PATTERN = re.compile(r"((?<![\w/-])\d{4}-\d\d-\d\d(?: \d\d:\d\d:\d\dZ)?(?![\w-]))")
#: Allows only the inline style sheet, and the filter's form.
CONTENT_SECURITY_POLICY = (
    f"default-src 'none'; style-src 'sha256-{_STYLE_DIGEST}'; base-uri 'none'; form-action 'self'"
)


def render(template: str, **values: object) -> str:
    """Render a template to HTML."""
    return _environment().get_template(template).render(values)


@cache
def _environment() -> Environment:
    environment = Environment(
        loader=PackageLoader(__package__),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=_make_printable,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,
    )
    environment.filters |= {
        "age": format_age,
        "around_times": _TIMESTAMP_PATTERN.split,
        "counted": format_count,
        "duration": humanize_duration,
        "id": display_id,
        "size": format_size,
        "time": format_time,
    }
    style = Markup(_STYLE)  # noqa: S704 - a file of this package
    environment.globals.update(style=style, policy=CONTENT_SECURITY_POLICY, version=__version__)
    return environment


def _make_printable(value: object) -> object:
    """Sanitise control and bidirectional characters in a string, which HTML escaping leaves intact."""
    return printable(value) if isinstance(value, str) and not isinstance(value, Markup) else value
