"""`spec.backup.target`: the location of backups.

Names, defaults and bounds are the existing operator's; `path`, most of `s3`, and the
provider `file` are additions. Keys and passwords are in the Secret that is named, never here.
"""

import re
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from posixpath import normpath
from typing import Annotated, ClassVar, Self
from urllib.parse import urlsplit
from zlib import crc32

import msgspec
from msgspec import Meta
from msgspec.structs import asdict, replace

from bao_backup.core.catalog.names import validate_path_prefix
from bao_backup.core.documents.encryption import EncryptionSpec, public_keys
from bao_backup.core.documents.provider_options import (
    EXPECTED_IMMEDIATE_ACCESS,
    METADATA_RULES,
    TAG_RULES,
    AzureOptions,
    GcsOptions,
    S3Options,
    check_storage_class,
    uses_archive_class,
)
from bao_backup.core.documents.schema.checks import (
    TextRule,
    check_bucket,
    check_endpoint,
    check_folder,
    check_object_name,
    check_proxy,
)
from bao_backup.core.documents.schema.part import SIZE, STORED_DEFAULT, DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import IsSet, OneOf, Rule, only_if
from bao_backup.core.plain_http import EXPECTED_HTTPS_TARGET, is_remote_plain_http
from bao_backup.core.retention.holds import is_pin_or_mark, pin_keys
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_PINNED
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.providers.s3 import DEFAULT_REGION
from bao_backup.core.storage.settings import MIN_BANDWIDTH, LockMode

MIB = 1024 * 1024
#: The warning that runs and managers report for `insecureSkipVerify`.
SKIP_VERIFY_WARNING = (
    "the store's certificate is not verified (spec.backup.target.insecureSkipVerify), so anyone on the "
    "network path can read and change backups; add the store's CA to its credentials as caCert"
)
#: The warning for `allowInsecure`.
PLAIN_HTTP_WARNING = (
    "the connection to the store uses plain HTTP (spec.backup.target.allowInsecure), so anyone on the "
    "network path can read its credentials and change backups; use https"
)


check_path_prefix = TextRule(
    expected='expected a path with no empty, "." or ".." segment',
    pattern=r"/*(?:[^/]+(?:/[^/]+)*)?/*",
    excluded=r"(?:^|/)\.\.?(?:/|$)",
    check=validate_path_prefix,
)
#: The parts of an endpoint that may be left out: a cloud's own address, a default port, a final slash.
_IMPLIED_IN_ENDPOINT = re.compile(
    r"^https://(s3([.-][a-z0-9-]+)?\.amazonaws\.com|storage\.googleapis\.com)(:443)?/*$|:(80|443)(?=/|$)|/+$"
)


class SecretName(DocumentPart, frozen=True, kw_only=True):
    """The name of a Secret in the document's namespace."""

    is_local: ClassVar[bool] = True

    name: Annotated[
        str, STORED_DEFAULT, with_rule(check_object_name, "Name of the Secret. Empty means no Secret.")
    ] = ""


class ObjectLock(DocumentPart, frozen=True, kw_only=True):
    """A lock on each object of a run: the backup and its receipt."""

    mode: Annotated[
        LockMode, Meta(description="Lock mode. With COMPLIANCE, nobody can remove the lock early.")
    ]
    days: Annotated[
        int, Meta(ge=1, le=36500, description="Days to lock each object, from the start of its upload.")
    ]


class WorkloadIdentity(DocumentPart, frozen=True, kw_only=True):
    """The cloud identity of the run's pod."""

    service_account_annotations: Annotated[
        dict[str, str], Meta(max_length=64, description="Annotations for the run's ServiceAccount.")
    ] = msgspec.field(default_factory=dict)
    pod_labels: Annotated[dict[str, str], Meta(max_length=64, description="Labels for the run's pod.")] = (
        msgspec.field(default_factory=dict)
    )


#: Whether the target is a bucket, and not a folder.
_IS_REMOTE = OneOf("provider", tuple(provider for provider in Provider if provider.facts.remote))
_ALIAS_CONFLICT_MESSAGE = "expected either {0} or its alias s3.{0}, not both"


def _provider_rules(provider: Provider) -> Iterator[Rule]:
    """Yield the rules for options that are exclusive to this provider, or that it does not support."""
    is_provider = OneOf("provider", (provider,))
    for field in provider.facts.exclusive_fields:
        yield only_if(field, is_provider, f"expected only with provider {provider}")
    for field, why in provider.facts.unsupported_fields.items():
        yield only_if(field, ~is_provider, f"expected no value with provider {provider}: {why}")
    if provider.facts.archive_classes:
        yield Rule("storageClass", ~is_provider | ~uses_archive_class(provider), EXPECTED_IMMEDIATE_ACCESS)


_PROVIDER_RULES = tuple(rule for provider in Provider for rule in _provider_rules(provider))


class Target(DocumentPart, frozen=True, kw_only=True):
    """The bucket, container or folder that backups go to."""

    decisive: ClassVar[tuple[str, ...]] = ("provider",)
    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("path", IsSet("path") | _IS_REMOTE, "expected a folder, which provider file requires"),
        Rule("bucket", IsSet("bucket") | ~_IS_REMOTE, "expected a bucket name, but the field is missing"),
        *_PROVIDER_RULES,
        only_if("storageClass", ~IsSet("s3.storageClass"), _ALIAS_CONFLICT_MESSAGE.format("storageClass")),
        only_if("tags", ~IsSet("s3.tags"), _ALIAS_CONFLICT_MESSAGE.format("tags")),
        *TAG_RULES,
        *METADATA_RULES,
    )

    provider: Annotated[Provider, STORED_DEFAULT, Meta(description="Storage provider.")] = Provider.S3
    endpoint: Annotated[
        str,
        Meta(max_length=2048),
        with_rule(check_endpoint, "URL of the storage service. Default: the provider's endpoint."),
    ] = ""
    bucket: Annotated[
        str,
        Meta(max_length=255),
        with_rule(
            check_bucket,
            "Name of the bucket, or of the container with azure. Required unless the provider is file.",
        ),
    ] = ""
    path: Annotated[
        str,
        Meta(max_length=4096),
        with_rule(check_folder, "Provider file only, which requires it: the folder of the backups."),
    ] = ""
    require_mount: Annotated[
        bool, Meta(description="Provider file only: back up only while a disk is mounted at the path.")
    ] = False
    path_prefix: Annotated[
        str, Meta(max_length=1024), with_rule(check_path_prefix, "Prefix of each key, before the namespace.")
    ] = ""
    credentials_secret_ref: Annotated[
        SecretName | None,
        Meta(description="Secret with the storage credentials, such as accessKeyId and secretAccessKey."),
    ] = None
    part_size: Annotated[
        int,
        STORED_DEFAULT,
        SIZE,
        Meta(ge=5 * MIB, le=5 * 1024 * MIB, description="Size of each part of an upload."),
    ] = 10 * MIB
    concurrency: Annotated[
        int, STORED_DEFAULT, Meta(ge=1, le=10, description="Number of parts to upload in parallel.")
    ] = 3
    region: Annotated[
        str, STORED_DEFAULT, Meta(max_length=64, description="S3 only: region of the bucket.")
    ] = DEFAULT_REGION
    role_arn: Annotated[
        str, Meta(max_length=2048, description="S3 only: role to assume with a web identity token.")
    ] = ""
    use_path_style: Annotated[
        bool, STORED_DEFAULT, Meta(description="S3 only: use path-style URLs, with the bucket in the path.")
    ] = False
    storage_class: Annotated[
        str,
        Meta(max_length=64),
        with_rule(check_storage_class, "Storage class or access tier of the objects. Default: the bucket's."),
    ] = ""
    tags: Annotated[
        dict[str, Annotated[str, Meta(max_length=256)]],
        Meta(max_length=10, description="Tags of the objects, for s3 and azure."),
    ] = msgspec.field(default_factory=dict)
    metadata: Annotated[
        dict[str, Annotated[str, Meta(max_length=2048)]],
        Meta(max_length=32, description="Metadata of the objects, at most 2 KiB."),
    ] = msgspec.field(default_factory=dict)
    object_lock: Annotated[
        ObjectLock | None, Meta(description="Lock each object. The bucket must allow object locks.")
    ] = None
    encryption: Annotated[
        EncryptionSpec | None,
        Meta(
            description="Encrypt backups before the upload, in the age format. If the primary target does, "
            "the others must use its recipients. Default: none, and in a secondary target the primary's."
        ),
    ] = None
    proxy: Annotated[
        str,
        Meta(max_length=2048),
        with_rule(check_proxy, "URL of the HTTP proxy. Default: the run's HTTPS_PROXY and NO_PROXY."),
    ] = ""
    max_bytes_per_second: Annotated[
        Annotated[int, SIZE, Meta(ge=MIN_BANDWIDTH, le=1024 * 1024 * MIB)] | None,
        Meta(description="Average bandwidth limit of an upload. Default: no limit."),
    ] = None
    connect_timeout_seconds: Annotated[
        int, Meta(ge=1, le=300, description="Timeout for connecting to the store.")
    ] = 5
    request_timeout_seconds: Annotated[
        int, Meta(ge=5, le=3600, description="Timeout for one request, including the upload of a part.")
    ] = 60
    max_retries: Annotated[
        int, Meta(ge=0, le=20, description="Maximum number of retries of a failed request.")
    ] = 5
    retry_timeout_seconds: Annotated[
        int, Meta(ge=1, le=3600, description="Maximum time to keep retrying a failed request.")
    ] = 60
    #: Seconds before the first retry.
    first_retry_pause: ClassVar[float] = 0.1
    insecure_skip_verify: Annotated[bool, Meta(description="Do not verify the store's certificate.")] = False
    allow_insecure: Annotated[
        bool, Meta(description="Allow an http endpoint that is not on this machine.")
    ] = False
    s3: Annotated[S3Options | None, Meta(description="Provider s3 only.")] = None
    gcs: Annotated[GcsOptions | None, Meta(description="Provider gcs only.")] = None
    azure: Annotated[AzureOptions | None, Meta(description="Provider azure only.")] = None
    workload_identity: Annotated[
        WorkloadIdentity | None, Meta(description="Cloud identity for the run's pod.")
    ] = None

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Yield rule violations, and problems with an endpoint that uses plain HTTP or ends with the bucket.

        With the bucket in the endpoint, backups would go to `bucket/bucket`. These checks are not rules, so
        the API server accepts the document and its status can show why it is invalid.
        """
        yield from super().find_problems()
        if self.endpoint and is_remote_plain_http(self.endpoint) and not self.allow_insecure:
            yield "endpoint", EXPECTED_HTTPS_TARGET
        last_segment = urlsplit(self.endpoint).path.strip("/").rpartition("/")[2]
        if last_segment and last_segment in {self.bucket, self.azure.container if self.azure else ""}:
            yield "endpoint", f"expected the service URL without the bucket name at the end (/{last_segment})"

    @property
    def min_retry_pause(self) -> float:
        """The shortest pause before any retry, in seconds."""
        return 0.0

    def with_patient_retries(self) -> Target:
        """Return the target with retries that outlast a restart of its store."""
        return _PatientTarget(**asdict(self))

    @property
    def credentials_secret(self) -> str:
        """The name of the Secret with the storage credentials. Empty if there is none."""
        return self.credentials_secret_ref.name if self.credentials_secret_ref else ""

    @property
    def recipients(self) -> tuple[str, ...]:
        """The public keys that backups are encrypted to. Empty: they are not encrypted."""
        return public_keys(self.encryption.recipients) if self.encryption else ()

    def encrypting_to(self, recipients: tuple[str, ...]) -> Self:
        """Return the target with these recipients, or unchanged if `recipients` is empty."""
        return replace(self, encryption=EncryptionSpec(recipients=recipients)) if recipients else self

    @property
    def place(self) -> str:
        """A checksum of where backups go, as the document spells it. Stored IDs depend on it."""
        parts = (
            self.provider,
            self.endpoint,
            self.account,
            self.bucket,
            self.path,
            self.path_prefix.strip("/"),
        )
        return f"{crc32(msgspec.json.encode(parts)):08x}"

    @property
    def canonical_place(self) -> str:
        """A `place` that changes when the target is moved, but not when it is only respelled."""
        endpoint = _IMPLIED_IN_ENDPOINT.sub("", self.endpoint.lower())
        return replace(self, endpoint=endpoint, path=_normalize_folder(self.path)).place

    def is_at(self, place: str) -> bool:
        """Whether a saved place is this target's. Earlier releases saved none, or not the canonical one."""
        return place in {"", self.canonical_place, self.place}

    def is_in_folder(self, folder: str, place: str) -> bool:
        """Whether a saved folder and place are this target's, however the folder is spelled now."""
        is_same_folder = _normalize_folder(folder) == _normalize_folder(self.path)
        return is_same_folder and replace(self, path=folder).is_at(place)

    @property
    def account(self) -> str:
        """The Azure storage account. Empty: use that of the credentials or the environment."""
        return self.azure.storage_account if self.azure else ""

    @property
    def lock_days(self) -> int:
        """The number of days for which each object is locked. 0: no lock."""
        return self.object_lock.days if self.object_lock else 0

    @property
    def relies_on_default_lock(self) -> bool:
        """Whether the target declares that its bucket locks new objects, and sets no locks of its own."""
        return bool(self.s3 and self.s3.object_lock) and not self.object_lock

    def lock_for(self, key: str) -> ObjectLock | None:
        """Return the lock that the new object `key` gets, if any.

        Pins and marks stay unlocked where a lock would block `unpin`, `accept` and `verify`.
        """
        must_stay_deletable = self.provider.facts.traits.lock_blocks_deletion and is_pin_or_mark(key)
        return None if must_stay_deletable else self.object_lock

    def tags_for(self, key: str) -> dict[str, str]:
        """Return the tags of the new object `key`.

        A pin is exempt from lifecycle rules from the start, so extending one needs no further exemption.
        """
        if EXPIRY_TAG in self.tags and pin_keys([key]):
            return {**self.tags, EXPIRY_TAG: EXPIRY_TAG_PINNED}
        return dict(self.tags)

    def locked_until(self, uploaded: datetime) -> datetime:
        """Return when the lock expires on an object whose upload started at `uploaded`.

        The time is truncated, because stores accept only whole seconds.
        """
        return uploaded.replace(microsecond=0) + timedelta(days=self.lock_days)

    @property
    def kms_key(self) -> str:
        """The key that the store encrypts objects with. Empty: the provider's own."""
        if self.s3:
            return self.s3.kms_key_id
        return self.gcs.kms_key_name if self.gcs else ""

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings to report with every run."""
        warnings = []
        if self.insecure_skip_verify:
            warnings.append(SKIP_VERIFY_WARNING)
        if self.allow_insecure and is_remote_plain_http(self.endpoint):
            warnings.append(PLAIN_HTTP_WARNING)
        return tuple(warnings)

    def canonical(self) -> Self:
        """Return the target with the aliases in `s3` and `azure` moved to their top-level fields."""
        s3 = self.s3
        azure = self.azure
        s3_options = s3 or S3Options()
        s3_without_aliases = replace(
            s3_options, storage_class="", tags={}, region=None, use_path_style=None, role_arn=None
        )
        return replace(
            self,
            # Even an empty value in s3 wins, because the API server fills in the top-level defaults.
            region=self.region if s3_options.region is None else s3_options.region or DEFAULT_REGION,
            use_path_style=self.use_path_style
            if s3_options.use_path_style is None
            else s3_options.use_path_style,
            role_arn=self.role_arn if s3_options.role_arn is None else s3_options.role_arn,
            bucket=(azure.container if azure else "") or self.bucket,
            storage_class=self.storage_class or s3_options.storage_class,
            tags=self.tags or s3_options.tags,
            s3=s3_without_aliases if s3 else None,
            azure=replace(azure, container="") if azure else None,
        )


class _PatientTarget(Target, frozen=True, kw_only=True):
    """A target with longer pauses between retries. A field would become part of the document's schema."""

    @property
    def min_retry_pause(self) -> float:
        """One second, or less for a short retry timeout: five retries take about ten such pauses."""
        return min(1.0, self.retry_timeout_seconds / 10)


def _normalize_folder(path: str) -> str:
    # `normpath` would keep two leading slashes, and turn an empty path into ".".
    return path and normpath(path).replace("//", "/")
