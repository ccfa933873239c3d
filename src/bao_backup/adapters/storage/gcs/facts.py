"""Reads the facts of a Google bucket with one request. Source: Cloud Storage JSON API, "Buckets"."""

from __future__ import annotations

from urllib.parse import quote

import msgspec

from bao_backup.adapters.storage.gcs.client import GcsClient
from bao_backup.core.errors.storage import StorageDeniedError, StorageError
from bao_backup.core.storage.facts import ExpiryRule, SparedPins, StoreFacts, UnknownFact
from bao_backup.core.values import prepare_for_threads

_FIELDS = "versioning,retentionPolicy,objectRetention,lifecycle,encryption"
_DAY = 24 * 3600
#: Google removes unfinished uploads after this number of days.
_ABANDONED = (ExpiryRule(id="of Google", days=7),)
#: Conditions of a rule about age and prefix. All others limit it to some objects.
_PLAIN = {"age", "matchesPrefix", "isLive"}
_AT_ONCE = _PLAIN | {"createdBefore", "matchesSuffix", "matchesStorageClass"}


class _On(msgspec.Struct):
    enabled: bool = False


class _Kept(msgspec.Struct, rename="camel"):
    #: In seconds, as text.
    retention_period: str = "0"
    mode: str = ""


class _Action(msgspec.Struct):
    type: str = ""


class _Rule(msgspec.Struct):
    action: _Action = msgspec.field(default_factory=_Action)
    condition: dict[str, object] = msgspec.field(default_factory=dict)


class _Rules(msgspec.Struct):
    rule: list[_Rule] = msgspec.field(default_factory=list)


class _Key(msgspec.Struct, rename="camel"):
    default_kms_key_name: str = ""


class _Bucket(msgspec.Struct, rename="camel"):
    versioning: _On = msgspec.field(default_factory=_On)
    retention_policy: _Kept | None = None
    object_retention: _Kept | None = None
    lifecycle: _Rules = msgspec.field(default_factory=_Rules)
    encryption: _Key = msgspec.field(default_factory=_Key)


prepare_for_threads(_Bucket)


def ask_facts(client: GcsClient) -> StoreFacts:
    """Read the bucket's facts. This needs the right storage.buckets.get.

    Raises StorageError if the bucket does not respond, or denies the request.
    """
    path = f"/storage/v1/b/{client.quoted_bucket}?fields={quote(_FIELDS, safe='')}"
    try:
        answer = client.get("inspect", path)
    except StorageDeniedError:
        unseen = UnknownFact.NOT_PERMITTED
        return StoreFacts(
            versioning=unseen, lock=unseen, lifecycle=unseen, abandoned=_ABANDONED, encryption=unseen
        )
    try:
        bucket = msgspec.json.decode(answer.body, type=_Bucket)
    except msgspec.MsgspecError as error:
        raise StorageError(
            client.translator.named("inspect"), "the response is not valid bucket metadata"
        ) from error
    return _facts(bucket)


def _facts(bucket: _Bucket) -> StoreFacts:
    policy = bucket.retention_policy
    seconds = policy.retention_period if policy else "0"
    days = int(seconds) / _DAY if seconds.isdecimal() else 0
    by_object = bucket.object_retention is not None and bucket.object_retention.mode == "Enabled"
    return StoreFacts(
        versioning=bucket.versioning.enabled,
        lock=bool(days) or by_object,
        lock_default=f"for {days:g} days, by the bucket's retention policy" if days else "",
        lifecycle=tuple(rule for each in bucket.lifecycle.rule for rule in _expiries(each)),
        abandoned=_ABANDONED,
        encryption=bucket.encryption.default_kms_key_name or "Google-managed keys",
    )


def _expiries(rule: _Rule) -> list[ExpiryRule]:
    """The expiry rules in a lifecycle rule, one for each prefix."""
    date = "" if "age" in rule.condition else str(rule.condition.get("createdBefore", ""))
    # Without an age, a rule acts at once, unless a condition is about old versions or a custom time.
    age = rule.condition.get("age", 0 if rule.condition.keys() <= _AT_ONCE else None)
    if rule.action.type != "Delete" or not isinstance(age, int) or rule.condition.get("isLive") is False:
        return []
    named = rule.condition.get("matchesPrefix")
    prefixes = [str(each) for each in named] if isinstance(named, list) and named else [""]
    conditional = bool(rule.condition.keys() - _PLAIN)
    return [
        ExpiryRule(prefix=prefix, days=age, conditional=conditional, date=date, spares=SparedPins.ENDLESS)
        for prefix in prefixes
    ]
