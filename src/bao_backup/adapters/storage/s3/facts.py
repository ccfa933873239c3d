"""Reads the facts of an S3 bucket: versioning, lock, rules and encryption, with one request each.

Source: Amazon S3 API Reference, "GetBucketVersioning", "GetObjectLockConfiguration",
"GetBucketLifecycleConfiguration" and "GetBucketEncryption". Compatible stores may not support them.
"""

import sys
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.http.request import HttpResponse
from bao_backup.adapters.storage.object_store.tiers import parse_tags
from bao_backup.adapters.storage.s3.client import S3Requests
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageRegionError
from bao_backup.core.storage.facts import (
    EXPIRY_TAG,
    EXPIRY_TAG_EXPIRES,
    ExpiryRule,
    SparedPins,
    StoreFacts,
    UnknownFact,
)
from bao_backup.core.storage.providers.s3 import S3

#: The codes for a bucket without such a configuration.
_NOT_CONFIGURED_CODES = (
    "ObjectLockConfigurationNotFoundError",
    "NoSuchLifecycleConfiguration",
    "ServerSideEncryptionConfigurationNotFoundError",
)
#: Status codes of stores that do not support such a request.
_UNSUPPORTED_STATUSES = (405, 501)
#: Other statuses that such stores return, with the error type that results when the error code is unknown.
_UNSUPPORTED_ERROR_BY_STATUS = {400: StorageError, 404: StorageRegionError}
_VERB = "inspect"
_EXPIRY_ACTIONS = ("Expiration", "Transition")
_ABORT_UPLOAD_ACTION = "AbortIncompleteMultipartUpload"


class BucketFacts:
    """Reads the facts of one bucket."""

    def __init__(self, requests: S3Requests, target: Target, translator: ErrorTranslator) -> None:
        self._requests = requests
        self._target = target
        self._translator = translator

    def fetch(self) -> StoreFacts:
        """Fetch the bucket's versioning, object lock, lifecycle and encryption settings.

        A setting becomes an `UnknownFact` if the store denies or does not support its request. Other failures
        raise StorageError.
        """
        versioning = self._fetch_config("versioning")
        lock = self._fetch_config("object-lock")
        lifecycle = self._fetch_config("lifecycle")
        encryption = self._fetch_config("encryption")
        return StoreFacts(
            versioning=versioning
            if isinstance(versioning, UnknownFact)
            else _is_enabled(versioning, "Status"),
            lock=lock if isinstance(lock, UnknownFact) else _is_enabled(lock, "ObjectLockEnabled"),
            lock_default="" if isinstance(lock, UnknownFact) else _format_default_lock(lock),
            lifecycle=lifecycle
            if isinstance(lifecycle, UnknownFact)
            else _parse_rules(lifecycle, *_EXPIRY_ACTIONS),
            abandoned=lifecycle
            if isinstance(lifecycle, UnknownFact)
            else _parse_rules(lifecycle, _ABORT_UPLOAD_ACTION),
            version_expiry_prefixes=()
            if isinstance(lifecycle, UnknownFact)
            else _version_expiry_prefixes(lifecycle),
            encryption=encryption if isinstance(encryption, UnknownFact) else _format_encryption(encryption),
        )

    def _fetch_config(self, subresource: str) -> ET.Element | UnknownFact:
        """Fetch one part of the bucket's configuration, such as "versioning", as XML.

        Returns an empty element if that part is not configured, and an `UnknownFact` if the store denies or
        does not support the request.
        """
        response = call_with_retries(lambda: self._send(subresource), self._target)
        if response.status < 300:
            return self._requests.parse_response(response, _VERB, "")
        if any(f"<Code>{code}</Code>" in response.text for code in _NOT_CONFIGURED_CODES):
            return ET.Element("Nothing")
        if response.status in _UNSUPPORTED_STATUSES:
            return UnknownFact.NOT_OFFERED
        error = self._to_error(response)
        if isinstance(error, StorageDeniedError):
            return UnknownFact.NOT_PERMITTED
        if _UNSUPPORTED_ERROR_BY_STATUS.get(response.status) is type(error):
            return UnknownFact.NOT_OFFERED  # backups work without this request
        raise error

    def _send(self, subresource: str) -> HttpResponse:
        """Request one part of the bucket's configuration, and return the response, even an error response.

        Transient errors are raised instead, so that the caller retries them.
        """
        response = self._requests.send(
            _VERB, "GET", "", {subresource: ""}, timeout=self._target.request_timeout_seconds
        )
        if (
            response.status >= 300
            and response.status not in _UNSUPPORTED_STATUSES
            and self._to_error(response).transient
        ):
            raise self._to_error(response)
        return response

    def _to_error(self, response: HttpResponse) -> StorageError:
        return self._translator.response_error(response.status, response.text, _VERB, "", response.headers)


def _is_enabled(config: ET.Element, name: str) -> bool:
    return config.findtext(name) == "Enabled"


def _format_default_lock(config: ET.Element) -> str:
    rule = config.find("Rule/DefaultRetention")
    if rule is None:
        return ""
    days = rule.findtext("Days")
    years = rule.findtext("Years")
    period = f"{days} days" if days else f"{years} years"
    return f"{rule.findtext('Mode', '')} for {period}".strip()


def _parse_rules(lifecycle: ET.Element, *actions: str) -> tuple[ExpiryRule, ...]:
    """Parse a bucket's lifecycle configuration into one ExpiryRule per action of each enabled rule.

    `actions` are the XML tags to include, such as "Expiration". A "Transition" is only included if it moves
    objects to an archive storage class.
    """
    rules: list[ExpiryRule] = []
    for rule in lifecycle.iter("Rule"):
        if rule.findtext("Status") != "Enabled":
            continue
        prefixes = (rule.findtext(path) for path in ("Filter/And/Prefix", "Filter/Prefix", "Prefix"))
        prefix = next((text for text in prefixes if text), "")
        conditions = {part.tag for part in rule.iterfind("Filter//*")} - {"And", "Prefix"}
        tags = parse_tags(rule).items()
        for action in (child for child in rule if child.tag in actions):
            days = (
                action.findtext("Days")
                or action.findtext("DaysAfterInitiation")
                or action.findtext("NoncurrentDays")
                or ""
            )
            date = action.findtext("Date", "")[:10]
            storage_class = action.findtext("StorageClass", "")
            if (days.isdecimal() or date) and (not storage_class or storage_class in S3.archive_classes):
                rules.append(
                    ExpiryRule(
                        id=rule.findtext("ID") or "",
                        prefix=prefix,
                        days=int(days) if days.isdecimal() else 0,
                        conditional=bool(conditions),
                        tags=frozenset(tags),
                        larger_than=_parse_size(rule, "ObjectSizeGreaterThan", -1),
                        smaller_than=_parse_size(rule, "ObjectSizeLessThan", sys.maxsize),
                        date=date,
                        archive=storage_class,
                        spares=SparedPins.ALL
                        if (EXPIRY_TAG, EXPIRY_TAG_EXPIRES) in tags
                        else SparedPins.NONE,
                    )
                )
    return tuple(rules)


def _parse_size(rule: ET.Element, condition: str, default: int) -> int:
    size = rule.findtext(f"Filter//{condition}", "")
    return int(size) if size.isdecimal() else default


def _version_expiry_prefixes(lifecycle: ET.Element) -> tuple[str, ...]:
    """Return the prefixes of the rules that delete old versions, unless a filter may leave out backups."""
    rules = _parse_rules(lifecycle, "NoncurrentVersionExpiration")
    return tuple(rule.prefix for rule in rules if not rule.conditional or rule.spares is SparedPins.ALL)


def _format_encryption(config: ET.Element) -> str:
    default = config.find("Rule/ApplyServerSideEncryptionByDefault")
    if default is None:
        return ""
    key = default.findtext("KMSMasterKeyID")
    algorithm = default.findtext("SSEAlgorithm") or ""
    return f"{algorithm} with the key {key}" if key else algorithm
