"""The lifecycle rules of a bucket on S3.

Source: Amazon S3 User Guide, "Lifecycle configuration elements".
"""

from __future__ import annotations

import math
from typing import Any
from xml.sax.saxutils import escape

from bao_backup.core.policies.bundle import File, PolicyStep, command
from bao_backup.core.policies.expiry import JSON, Expiry
from bao_backup.core.policies.request import PolicyRequest
from bao_backup.core.policies.s3_policy import is_amazon
from bao_backup.core.storage.facts import EXPIRES, EXPIRY_TAG

XML = "lifecycle.xml"
_DAY = 24 * 3600
_S3 = "http://s3.amazonaws.com/doc/2006-03-01/"


def s3_rules(request: PolicyRequest, expiries: tuple[Expiry, ...]) -> list[dict[str, Any]]:
    """The lifecycle rules of an S3 bucket. On AWS, one of them removes abandoned uploads."""
    rules: list[dict[str, Any]] = [
        {
            "ID": expiry.id,
            "Status": "Enabled",
            "Filter": _filter(expiry),
            "Expiration": {"Days": expiry.days},
        }
        for expiry in expiries
    ]
    if is_amazon(request):
        rules.append(
            {
                "ID": f"bao-backup-{request.namespace}-{request.name}-abandoned"[:255],
                "Status": "Enabled",
                "Filter": {"Prefix": f"{request.prefix}/"},
                "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": abandoned_after(request)},
            }
        )
    return rules


def _filter(expiry: Expiry) -> dict[str, Any]:
    if not expiry.tagged:
        return {"Prefix": expiry.prefix}
    return {"And": {"Prefix": expiry.prefix, "Tags": [{"Key": EXPIRY_TAG, "Value": EXPIRES}]}}


def s3_xml(rules: list[dict[str, Any]]) -> str:
    """The rules as XML, as the API expects them."""
    lines = [f'<LifecycleConfiguration xmlns="{_S3}">']
    for rule in rules:
        lines += ["  <Rule>", *(f"    {_element(name, value)}" for name, value in rule.items()), "  </Rule>"]
    return "\n".join([*lines, "</LifecycleConfiguration>"])


def abandoned_after(request: PolicyRequest) -> int:
    """Days after which an unfinished upload is surely abandoned: 1 to 7."""
    return min(7, max(1, math.ceil(request.seconds / _DAY)))


def s3_lifecycle(request: PolicyRequest, expiries: tuple[Expiry, ...]) -> tuple[PolicyStep, ...]:
    """The steps that set the lifecycle rules of the bucket."""
    rules, bucket = s3_rules(request, expiries), request.target.bucket
    if is_amazon(request):
        put = command(
            *("aws", "s3api", "put-bucket-lifecycle-configuration", "--bucket", bucket),
            *("--lifecycle-configuration", f"file://{JSON}"),
        )
        why = (
            "Set the bucket's lifecycle rules. This replaces all existing rules, so add any that you want "
            "to keep."
        )
        return (PolicyStep(why=why, files=(File(name=JSON, content={"Rules": rules}),), commands=(put,)),)
    expiry = f"stale_uploads_expiry={24 * abandoned_after(request)}h"
    stale = command("mc", "admin", "config", "set", "<ALIAS>", "api", expiry)
    steps = []
    if rules:
        files = (File(name=JSON, content={"Rules": rules}), File(name=XML, content=s3_xml(rules)))
        put = command("mc", "ilm", "rule", "import", f"<ALIAS>/{bucket}") + f" < {JSON}"
        why = (
            "Set the bucket's lifecycle rules with the MinIO client; the XML file has the same rules for "
            "other stores. This replaces all existing rules, so add any that you want to keep."
        )
        steps.append(PolicyStep(why=why, files=files, commands=(put,)))
    why = (
        "MinIO has no lifecycle rule for abandoned uploads. It removes them automatically, after one day "
        "by default."
    )
    return (*steps, PolicyStep(why=why, commands=(stale,)))


def _element(name: str, value: Any) -> str:
    if isinstance(value, list):  # XML repeats the element, under its singular name
        return "".join(_element(name.removesuffix("s"), each) for each in value)
    if isinstance(value, dict):
        inner = "".join(_element(*each) for each in value.items())
        return f"<{name}>{inner}</{name}>"
    return f"<{name}>{escape(str(value))}</{name}>"
