"""Renders the templates. Every value is escaped, and pages load no other resources."""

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
_SCRIPT = files(__package__).joinpath("templates/refresh.js").read_text(encoding="utf-8")
_TIMESTAMP_PATTERN = re.compile(r"((?<![\w/-])\d{4}-\d\d-\d\d(?: \d\d:\d\d:\d\dZ)?(?![\w-]))")


def _hash_source(text: str) -> str:
    return f"'sha256-{b64encode(sha256(text.encode()).digest()).decode()}'"


#: Allows only the inline style sheet, and the filter's form.
_POLICY = f"default-src 'none'; style-src {_hash_source(_STYLE)}; base-uri 'none'; form-action 'self'"
#: For the status page: also allows the inline script, and its requests for the page.
LIVE_POLICY = f"{_POLICY}; script-src {_hash_source(_SCRIPT)}; connect-src 'self'"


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
    environment.globals.update(
        style=Markup(_STYLE),  # noqa: S704 - a file of this package
        script=Markup(_SCRIPT),  # noqa: S704 - a file of this package
        policy=_POLICY,
        live_policy=LIVE_POLICY,
        version=__version__,
    )
    return environment


def _make_printable(value: object) -> object:
    """Sanitise control and bidirectional characters in a string, which HTML escaping leaves intact."""
    return printable(value) if isinstance(value, str) and not isinstance(value, Markup) else value
