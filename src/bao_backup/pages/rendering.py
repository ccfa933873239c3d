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
from bao_backup.core.catalog.names import short_name
from bao_backup.core.errors.base import printable
from bao_backup.core.text import age_in_words, count_in_words, duration_in_words, size_in_words, time_in_words

_STYLE = files(__package__).joinpath("templates/style.css").read_text(encoding="utf-8")
_DIGEST = b64encode(sha256(_STYLE.encode()).digest()).decode()
_TIME = re.compile(r"((?<![\w/-])\d{4}-\d\d-\d\d(?: \d\d:\d\d:\d\dZ)?(?![\w-]))")
#: Allows only the inline style sheet, and the filter's form.
POLICY = f"default-src 'none'; style-src 'sha256-{_DIGEST}'; base-uri 'none'; form-action 'self'"


def render(template: str, **values: object) -> str:
    """Render a template to HTML."""
    return _environment().get_template(template).render(values)


@cache
def _environment() -> Environment:
    environment = Environment(
        loader=PackageLoader(__package__),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=_plain,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,
    )
    environment.filters |= {
        "age": age_in_words,
        "around_times": _TIME.split,
        "counted": count_in_words,
        "duration": duration_in_words,
        "id": short_name,
        "size": size_in_words,
        "time": time_in_words,
    }
    style = Markup(_STYLE)  # noqa: S704 - a file of this package
    environment.globals.update(style=style, policy=POLICY, version=__version__)
    return environment


def _plain(value: object) -> object:
    """Sanitise control and bidirectional characters in a string, which HTML escaping leaves intact."""
    return printable(value) if isinstance(value, str) and not isinstance(value, Markup) else value
