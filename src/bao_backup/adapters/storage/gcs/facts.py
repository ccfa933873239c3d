"""Reads the facts of a Google bucket with one request. Source: Cloud Storage JSON API, "Buckets"."""

from urllib.parse import quote

import msgspec

from bao_backup.adapters.storage.gcs.client import GcsClient
from bao_backup.core.errors.storage import StorageDeniedError, StorageError
from bao_backup.core.storage.facts import ExpiryRule, SparedPins, StoreFacts, UnknownFact

_FIELDS = "versioning,retentionPolicy,objectRetention,lifecycle,encryption"
_SECONDS_PER_DAY = 24 * 3600
#: Google removes unfinished uploads after this number of days.
_ABANDONED_UPLOAD_RULES = (ExpiryRule(id="of Google", days=7),)
#: A rule with only these conditions applies to all objects under its prefixes.
_BASIC_CONDITIONS = {"age", "matchesPrefix", "isLive"}
_IMMEDIATE_CONDITIONS = _BASIC_CONDITIONS | {"createdBefore", "matchesSuffix", "matchesStorageClass"}

#: The conditions that an `ExpiryRule` represents. Only a `numNewerVersions` of 0 gets that far.
_KNOWN_CONDITIONS = _BASIC_CONDITIONS | {"createdBefore", "matchesSuffix", "numNewerVersions"}


class _Versioning(msgspec.Struct):
    enabled: bool = False


class _Retention(msgspec.Struct, rename="camel"):
    #: In seconds, as text.
    retention_period: str = "0"
    mode: str = ""


class _Action(msgspec.Struct):
    type: str = ""


class _Rule(msgspec.Struct):
    action: _Action = msgspec.field(default_factory=_Action)
    condition: dict[str, object] = msgspec.field(default_factory=dict)


class _Lifecycle(msgspec.Struct):
    rule: list[_Rule] = msgspec.field(default_factory=list)


class _Encryption(msgspec.Struct, rename="camel"):
    default_kms_key_name: str = ""


class _Bucket(msgspec.Struct, rename="camel"):
    versioning: _Versioning = msgspec.field(default_factory=_Versioning)
    retention_policy: _Retention | None = None
    object_retention: _Retention | None = None
    lifecycle: _Lifecycle = msgspec.field(default_factory=_Lifecycle)
    encryption: _Encryption = msgspec.field(default_factory=_Encryption)


def fetch_facts(client: GcsClient) -> StoreFacts:
    """Fetch the bucket's facts. Without the permission storage.buckets.get, they are unknown.

    Raises StorageError for any other failure.
    """
    path = f"/storage/v1/b/{client.quoted_bucket}?fields={quote(_FIELDS, safe='')}"
    try:
        response = client.get("inspect", path)
    except StorageDeniedError:
        unknown = UnknownFact.NOT_PERMITTED
        return StoreFacts(
            versioning=unknown,
            lock=unknown,
            lifecycle=unknown,
            abandoned=_ABANDONED_UPLOAD_RULES,
            encryption=unknown,
        )
    try:
        bucket = msgspec.json.decode(response.body, type=_Bucket)
    except msgspec.MsgspecError as error:
        raise StorageError(
            client.translator.format_action("inspect"), "the response is not valid bucket metadata"
        ) from error
    return _to_store_facts(bucket)


def _to_store_facts(bucket: _Bucket) -> StoreFacts:
    policy = bucket.retention_policy
    seconds = policy.retention_period if policy else "0"
    days = int(seconds) / _SECONDS_PER_DAY if seconds.isdecimal() else 0
    has_object_retention = bucket.object_retention is not None and bucket.object_retention.mode == "Enabled"
    return StoreFacts(
        versioning=bucket.versioning.enabled,
        soft_deletes_by_default=True,
        lock=bool(days) or has_object_retention,
        lock_default=f"for {days:g} days, by the bucket's retention policy" if days else "",
        lifecycle=tuple(expiry for rule in bucket.lifecycle.rule for expiry in _to_expiry_rules(rule)),
        abandoned=_ABANDONED_UPLOAD_RULES,
        version_expiry_prefixes=tuple(
            prefix
            for rule in bucket.lifecycle.rule
            if _deletes_old_versions(rule)
            for prefix in _patterns(rule, "matchesPrefix")
        ),
        encryption=bucket.encryption.default_kms_key_name or "Google-managed keys",
    )


def _to_expiry_rules(rule: _Rule) -> list[ExpiryRule]:
    """Convert a GCS lifecycle rule into one ExpiryRule for each of its prefixes.

    Returns [] if the rule does not delete live objects, or if it is unknown at what age it does.
    """
    date = "" if "age" in rule.condition else str(rule.condition.get("createdBefore", ""))
    # Without an age, a rule acts immediately, unless a condition is about old versions or a custom time.
    age = rule.condition.get("age", 0 if rule.condition.keys() <= _IMMEDIATE_CONDITIONS else None)
    if rule.action.type != "Delete" or not isinstance(age, int) or _spares_live_objects(rule):
        return []
    return [
        ExpiryRule(
            prefix=prefix,
            days=age,
            conditional=bool(rule.condition.keys() - _BASIC_CONDITIONS),
            suffixes=_patterns(rule, "matchesSuffix"),
            created_before=str(rule.condition.get("createdBefore", "")),
            has_unknown_condition=bool(rule.condition.keys() - _KNOWN_CONDITIONS),
            date=date,
            spares=SparedPins.ENDLESS,
        )
        for prefix in _patterns(rule, "matchesPrefix")
    ]


def _spares_live_objects(rule: _Rule) -> bool:
    """Whether the rule has a condition that only noncurrent versions meet. All its conditions must match."""
    needs_newer_version = bool(rule.condition.get("numNewerVersions"))
    needs_noncurrent_time = bool(rule.condition.keys() & {"daysSinceNoncurrentTime", "noncurrentTimeBefore"})
    return rule.condition.get("isLive") is False or needs_newer_version or needs_noncurrent_time


def _deletes_old_versions(rule: _Rule) -> bool:
    """Whether the rule deletes all noncurrent versions in time. It covers them unless `isLive` is true."""
    is_by_time = rule.condition.keys() <= _BASIC_CONDITIONS | {"daysSinceNoncurrentTime"}
    return rule.action.type == "Delete" and is_by_time and not rule.condition.get("isLive")


def _patterns(rule: _Rule, condition: str) -> tuple[str, ...]:
    """Return the rule's prefixes or suffixes. Without any, it has the empty one, which every key has."""
    patterns = rule.condition.get(condition)
    return tuple(map(str, patterns)) if isinstance(patterns, list) and patterns else ("",)
