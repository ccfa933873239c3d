"""Parses and formats target URLs, for users who have the bucket and its credentials, but no document.

    s3://BUCKET/PREFIX?endpoint=https://s3.example&region=eu-central-1&pathStyle=true&roleArn=ARN
    gs://BUCKET/PREFIX
    file:///FOLDER?pathPrefix=PREFIX

The prefix is `spec.backup.target.pathPrefix`, with %XX for special characters of URLs (RFC 3986). Credentials
come from the environment or from files, never from the URL. A URL with credentials is rejected, and the error
does not quote them.
"""

import re
from collections.abc import Mapping
from urllib.parse import parse_qsl, quote, unquote, urlencode, urlsplit

import msgspec
from msgspec.structs import replace

from bao_backup.core.catalog.names import validate_path_prefix
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.providers import Provider

DOING = "parse the target URL"
_URL_FORMS = [provider.facts.url for provider in Provider]
TARGET_URL_HINT = f"use {', '.join(_URL_FORMS[:-1])} or {_URL_FORMS[-1]}"
_PROVIDERS_BY_SCHEME = {provider.facts.scheme: provider for provider in Provider}
_BOOLEAN_OPTIONS = ("pathStyle", "insecureSkipVerify", "allowInsecure", "requireMount")
_BOOLEANS = {"true": True, "1": True, "false": False, "0": False}
# An error quotes an option's name only if it looks like a name. Anything else may be part of a secret.
_OPTION_NAME_PATTERN = re.compile(r"[A-Za-z][A-Za-z-]{0,29}")
_ACCOUNT_PATTERN = re.compile(r"[a-z0-9]{1,63}")


def parse_target_url(text: str) -> Target:
    """Parse a target's URL.

    Raises:
        ConfigurationError: `why` says what is expected, and quotes no part of the URL that may be secret.
    """
    if not text.strip():
        raise _invalid_url_error("the URL is empty")
    if not text.isprintable():
        raise _invalid_url_error("the URL contains a control character")
    try:
        parts = urlsplit(text)
    except ValueError as error:
        raise _invalid_url_error("the value is not a URL") from error
    if "@" in parts.netloc:
        hint = "remove them from the URL, and use environment variables or --credentials FOLDER"
        raise ConfigurationError(DOING, "the URL contains a user name or password", hint=hint)
    provider = _PROVIDERS_BY_SCHEME.get(parts.scheme)
    if provider is None or not text[len(parts.scheme) :].startswith("://"):
        why = f"the URL must begin with one of {', '.join(f'{scheme}://' for scheme in _PROVIDERS_BY_SCHEME)}"
        raise ConfigurationError(DOING, why, hint=_scheme_hint(text))
    if parts.fragment:
        raise _invalid_url_error("the URL has a fragment (#); write a # in a prefix as %23")
    path = _unquote_path(parts.path)
    if not provider.facts.remote:
        if parts.netloc:
            raise _invalid_url_error("a file URL has no host, so it needs three slashes")
        location = {"path": path.rstrip("/") or path[:1]}
    else:
        location = {"bucket": parts.netloc, "pathPrefix": path}
    # Without a region in the URL, the region that comes with the credentials applies.
    return _parse_target(
        {"provider": provider, "region": "", **location, **_parse_options(parts.query, provider)}
    )


def target_options(target: Target, credentials: str) -> list[str]:
    """Return the options that select a target in a printed command. `credentials` is a path, or empty."""
    return ["--target", format_target_url(target), *(("--credentials", credentials) if credentials else ())]


def without_role(target: Target) -> Target:
    """Return the pods' target for a person's command. The role trusts only the pods' ServiceAccounts."""
    return replace(target, role_arn="")


def format_target_url(target: Target) -> str:
    """Return the URL of a target. Options that a URL cannot express are omitted."""
    document = msgspec.to_builtins(target)
    query: dict[str, str] = {}
    facts = target.provider.facts
    for name, field in facts.url_options.items():
        section, _, key = field.rpartition(".")
        value = (document.get(section, {}) if section else document).get(key)
        if value:
            query[name] = "true" if value is True else value
    if not facts.remote:
        location = quote(target.path, safe="/")
    else:
        location = target.bucket + (f"/{quote(target.path_prefix, safe='/')}" if target.path_prefix else "")
    options = f"?{urlencode(query, quote_via=quote, safe='/:')}" if query else ""
    return f"{facts.scheme}://{location}{options}"


def _parse_target(document: Mapping[str, object]) -> Target:
    """Validate the fields taken from a target URL, and build the target from them.

    The rules are those of `spec.backup.target`. Their messages never quote a value, which may be secret.
    """
    from bao_backup.core.documents.schema.parsing import DocumentReader  # noqa: PLC0415 - runs in Jobs read no URL

    reader = DocumentReader(strict_below=())
    target = reader.read_part(Target, document, "")
    if target is None:
        problem = reader.problems[0]
        raise _invalid_url_error(f"{problem.path.rpartition('.')[2]}: {problem.expected}")
    return replace(target, path_prefix=validate_path_prefix(target.path_prefix))


def _parse_options(query: str, provider: Provider) -> dict[str, object]:
    """Parse the URL's query into the fields of a target document."""
    if not query:
        return {}
    try:
        # A + stays a +, e.g. in a role's name. Only HTML forms use it for a space.
        escaped = query.replace("+", "%2B")
        pairs = parse_qsl(escaped, keep_blank_values=True, strict_parsing=True, errors="strict")
    except ValueError as error:
        raise _invalid_url_error("the query must consist of NAME=VALUE pairs, joined by &") from error
    document: dict[str, object] = {}
    seen: set[str] = set()
    for name, value in pairs:
        if name in seen:
            raise _invalid_url_error(f"the option {name} appears twice")
        field, parsed_value = _parse_option(name, value, provider)
        seen.add(name)
        section, _, key = field.rpartition(".")
        document |= {section: {key: parsed_value}} if section else {key: parsed_value}
    return document


def _parse_option(name: str, value: str, provider: Provider) -> tuple[str, object]:
    """Validate one query option. Returns the path of its document field, and its value."""
    options = provider.facts.url_options
    if name not in options:
        subject = f"the option {name}" if _OPTION_NAME_PATTERN.fullmatch(name) else "an option"
        raise _invalid_url_error(
            f"{subject} is not valid in {provider.facts.scheme}:// URLs; valid options: {', '.join(options)}"
        )
    field = options[name]
    if name in _BOOLEAN_OPTIONS:
        if value.lower() not in _BOOLEANS:
            raise _invalid_url_error(f"{name} must be true or false")
        return field, _BOOLEANS[value.lower()]
    if name != "pathPrefix" and (not value or value != value.strip()):
        raise _invalid_url_error(f"{name} needs a value without leading or trailing white space")
    if name == "account" and not _ACCOUNT_PATTERN.fullmatch(value):
        raise _invalid_url_error("account must be a storage account name: lower-case letters and digits")
    return field, value


def _unquote_path(path: str) -> str:
    try:
        return unquote(path, errors="strict")
    except UnicodeDecodeError as error:
        raise _invalid_url_error("a %-escape in the URL is not valid UTF-8") from error


def _scheme_hint(text: str) -> str:
    """Return a hint at what the user probably meant by a target without a supported scheme."""
    if re.match(r"(s3:)?https?://|s3:[^/]", text):  # a browser's address, or restic's spelling
        return f"{TARGET_URL_HINT}; for MinIO and other S3 servers, use 's3://BUCKET/PREFIX?endpoint=https://HOST:PORT'"
    if ":" not in text:
        return f"if you meant a folder, check its path or create it first; otherwise {TARGET_URL_HINT}"
    return TARGET_URL_HINT


def _invalid_url_error(why: str) -> ConfigurationError:
    return ConfigurationError(DOING, why, hint=TARGET_URL_HINT)
