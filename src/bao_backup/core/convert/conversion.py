"""The result of a conversion, and the parts of documents that all formats share."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, NamedTuple

from bao_backup.core.convert.settings import Settings
from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND
from bao_backup.core.documents.connection import check_address
from bao_backup.core.documents.schema.checks import TextRule, check_endpoint
from bao_backup.core.errors.configuration import ConfigurationError, Problem
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.core.schedule.duration import format_duration

#: Why settings are not carried over.
FIXED_NAMES_REASON = "backup names have a fixed format"
ALWAYS_VERIFIED_REASON = (
    "certificates are always verified; set the server's CA in spec.connection.caFile or caSecretRef"
)
TIMEOUT_REASON = "the timeout of a backup is spec.backup.activeDeadlineSeconds, 4 hours by default"
UNKNOWN_SETTING_REASON = "bao-backup has no such setting"
POD_SETTING_REASON = "it configures the agent's pod; add what runs need to spec.backup.jobTemplate"

#: The placeholder for an unknown value. It is no valid bucket, path or URL, so the document is rejected until
#: the user fills it in.
FILL_IN = "<FILL IN>"
ADDRESSES_FIELD = "spec.connection.addresses"
AUTH_FIELD = "spec.backup.auth"
SCHEDULE_FIELD = "spec.backup.schedule"
TARGET_FIELD = "spec.backup.target"
RETENTION_FIELD = "spec.backup.retention"

_NAMESPACE_FIELD = "metadata.namespace"
_MISSING_NAMESPACE_ADVICE = (
    "not set; set it to the agent's Kubernetes namespace before you print any script with "
    '`bao-backup policy`, or the script grants access to the namespace "default"'
)
_OWN_ROLE = "bao-backup"
_ALTERNATIVE_ROLE = "bao-backup-runs"
_ENV_SCHEME = "env://"
_FILE_SCHEME = "file://"
#: Template expressions of envsubst, Helm, Ansible or an Argo CD plugin.
_TEMPLATE_PATTERN = re.compile(r"\$\{.*\}|^\$[A-Z_]+$|\{\{.*\}\}|<path:.*>")


class SecretValue(NamedTuple):
    """A secret's value, or where to find it. At most one field is set; with none, the user must supply it."""

    text: str = ""
    #: The environment variable that has it.
    variable: str = ""
    #: The file that has it, relative to the old configuration.
    file: str = ""
    #: A location that the user must look up, such as "the key id of the Secret store".
    source: str = ""


class FieldNote(NamedTuple):
    """A note for the user, and the document field that it refers to."""

    message: str
    #: Empty: the whole file.
    field: str
    #: The index of the document. None: all documents.
    document: int | None


def parse_secret_value(text: str) -> SecretValue:
    """Parse a secret setting: a literal, a template, or an "env://NAME" or "file://PATH" reference."""
    if text.startswith(_ENV_SCHEME):
        return SecretValue(variable=text.removeprefix(_ENV_SCHEME))
    if text.startswith(_FILE_SCHEME):
        return SecretValue(file=text.removeprefix(_FILE_SCHEME))
    if _TEMPLATE_PATTERN.fullmatch(text):
        return SecretValue(source="the value that the template inserted")
    return SecretValue(text=text)


def interval_schedule(seconds: int) -> str:
    """Return the `@every` schedule for an interval."""
    return f"@every {format_duration(timedelta(seconds=seconds))}"


def own_role(agent_role: str) -> str:
    """Return the Kubernetes role for runs that work beside a chart's agent. Role names ignore case."""
    return _ALTERNATIVE_ROLE if agent_role.lower() == _OWN_ROLE else _OWN_ROLE


def separate_target_advice(agent_prefix: str) -> str:
    """Say how to keep backups out of the cleanup of an agent that has this prefix, or the whole bucket."""
    if not agent_prefix:
        return "while the agent still runs, use another bucket"
    return (
        "while the agent still runs, use a pathPrefix outside the agent's: one "
        f"that does not begin with {agent_prefix}"
    )


@dataclass
class Conversion:
    """The converted documents, the Secrets that they reference, and notes for the user."""

    #: The server addresses from --address, and those from the user's shell.
    addresses: tuple[str, ...] = ()
    shell_addresses: tuple[str, ...] = ()
    documents: list[dict[str, Any]] = field(default_factory=list)
    #: Name of the Secret -> key -> value.
    secrets: dict[str, dict[str, SecretValue]] = field(default_factory=dict)
    field_notes: list[FieldNote] = field(default_factory=list)
    #: Whether a document is invalid until the user completes it.
    incomplete: bool = False
    #: Whether the documents name a role that the user must create first.
    has_new_role: bool = False
    #: Whether the documents are for the manager: they come from a chart, or have a Kubernetes login.
    is_for_kubernetes: bool = False

    @property
    def notes(self) -> list[str]:
        """The distinct messages, such as "snapshots.nameSuffix: not carried over: ..."."""
        return list(dict.fromkeys(note.message for note in self.field_notes))

    def note(self, message: str, field: str = "", document: int | None = None) -> None:
        """Add a note for the user about a field of the converted documents, unless it is a duplicate.

        `document` is the index of the document that the note applies to. By default it applies to all
        documents. The exception is a note on the target, which differs between documents: it applies to the
        document that is added next.
        """
        if document is None and field.startswith(TARGET_FIELD):
            document = len(self.documents)
        note = FieldNote(message, field, document)
        if note not in self.field_notes:
            self.field_notes.append(note)

    def fill_in(self, why: str, field: str) -> str:
        """Note that the user must fill in `field`, and return the placeholder for it."""
        self.incomplete = True
        self.note(f"{why}; fill in {field}", field)
        return FILL_IN

    def mark_invalid(self, document: int, problems: Iterable[Problem]) -> None:
        """Mark the conversion as incomplete, and add a note for each validation problem of one document.

        `document` is that document's index. Fields that hold the FILL_IN placeholder are skipped, because
        they already have a note.
        """
        self.incomplete = True
        placeholder_fields = {
            note.field
            for note in self.field_notes
            if "; fill in " in note.message and note.document in (None, document)
        }
        for problem in problems:
            if placeholder_fields.isdisjoint((problem.path, problem.path.partition("[")[0])):
                self.note(f"{problem.path}: {problem.expected}", problem.path, document)

    def drop(self, settings: Settings, *names: str, why: str, field: str = "") -> None:
        """Leave these settings out, with a note for each that is set."""
        for name in names:
            if settings.ignore(name):
                self.note(f"{settings.full_path(name)}: not carried over: {why}", field)

    def drop_unread(self, settings: Settings) -> None:
        """Add a note for each setting that is invalid or was never read."""
        for message in settings.problems():
            self.note(message)
        for path in settings.unread_paths():
            self.note(f"{path}: not carried over: {UNKNOWN_SETTING_REASON}")

    def read_literal(self, settings: Settings, name: str, field: str, *, required: bool = False) -> str:
        """Return the value of the old tool's non-secret setting `name`, for the document field `field`.

        A value that refers to a variable, a file or a template cannot be resolved here. In that case a note
        is added, and the result is FILL_IN if `required`, else "".
        """
        text = settings.text(name)
        if not (text.startswith((_ENV_SCHEME, _FILE_SCHEME)) or _TEMPLATE_PATTERN.search(text)):
            return text
        source = text if text.startswith((_ENV_SCHEME, _FILE_SCHEME)) else "a template"
        why = f"{settings.full_path(name)}: its value came from {source}"
        if required:
            return self.fill_in(why, field)
        self.note(f"{why}; set it in {field}", field)
        return ""

    def choose_addresses(self, configured: tuple[str, ...], default: str = "") -> tuple[str, ...]:
        """Return the server addresses for the document, from the first source that has any.

        The order is: --address, the old configuration (`configured`), BAO_ADDR or VAULT_ADDR, and the old
        tool's `default`. Without any, the result is the FILL_IN placeholder.
        """
        if self.addresses:
            if configured and configured != self.addresses:
                self.note(
                    f"{ADDRESSES_FIELD}: --address replaces the servers in the configuration", ADDRESSES_FIELD
                )
            return self.addresses
        if configured:
            return configured
        why = "the configuration names no server"
        if not (self.shell_addresses or default):
            return (self.fill_in(why, ADDRESSES_FIELD),)
        source = "BAO_ADDR or VAULT_ADDR from this shell" if self.shell_addresses else "the tool's default"
        self.note(f"{ADDRESSES_FIELD}: {why}, so this is {source}", ADDRESSES_FIELD)
        return self.shell_addresses or (default,)

    def note_service_account(self, values: Settings, auth: Mapping[str, Any]) -> None:
        """Note that runs use a different ServiceAccount than the chart's agent. `auth` is their login."""
        account = values.section("serviceAccount")
        for name in ("create", "name", "extraLabels"):
            account.ignore(name)
        self.has_new_role = auth["method"] == "kubernetes"
        role = "they get their own role" if self.has_new_role else "a cloud login may need a new role"
        why = f"runs have their own ServiceAccount, so {role}: `bao-backup policy server` creates it"
        self.note(f"{AUTH_FIELD}: {why}", AUTH_FIELD)
        if auth.get("role") == _ALTERNATIVE_ROLE:
            why = "that script overwrites the policy bao-backup: if it is the agent's, rename it first"
            self.note(f"{AUTH_FIELD}: {why}", AUTH_FIELD)
        self.drop(account, "annotations", why="set a cloud identity in target.workloadIdentity or roleArn")

    def add_secret(self, name: str, values: dict[str, SecretValue]) -> dict[str, str]:
        """Add values to the Secret `name`, and return a reference to it."""
        self.secrets.setdefault(name, {}).update(values)
        return {"name": name}

    def add_document(
        self,
        name: str,
        addresses: tuple[str, ...],
        login: dict[str, Any],
        target: dict[str, Any],
        *,
        schedule: str,
        retention: dict[str, Any],
        namespace: str = "",
    ) -> None:
        """Add a document.

        Args:
            name: the cluster's name.
            addresses: URLs of its servers.
            login: the fields of `spec.backup` for the login.
            target: `spec.backup.target`.
            schedule: `spec.backup.schedule`.
            retention: `spec.backup.retention`. It is omitted if all its values are 0.
            namespace: the document's namespace. Empty: none is written.
        """
        urls = [self._url_or_placeholder(address, check_address, ADDRESSES_FIELD) for address in addresses]
        connection: dict[str, Any] = {"addresses": urls}
        if any(is_remote_plain_http(url) for url in urls):
            connection["allowInsecure"] = self._allow_insecure(ADDRESSES_FIELD)
        if "endpoint" in target:
            endpoint = self._url_or_placeholder(
                target["endpoint"], check_endpoint, f"{TARGET_FIELD}.endpoint"
            )
            target = target | {"endpoint": endpoint}
            if is_remote_plain_http(target["endpoint"]):
                target["allowInsecure"] = self._allow_insecure(f"{TARGET_FIELD}.endpoint")
        if target.get("bucket", FILL_IN) != FILL_IN and "credentialsSecretRef" not in target:
            why = "the old tool used variables such as AWS_ACCESS_KEY_ID, or a cloud identity"
            self.note(
                f"{TARGET_FIELD}: there are no credentials: {why}; runs need one of these too", TARGET_FIELD
            )
        backup = {"schedule": schedule, **login, "target": target}
        if any(retention.values()):
            backup["retention"] = retention
        if login.get("auth", {}).get("method") == "kubernetes":
            self.is_for_kubernetes = True
        metadata = {"name": name}
        if namespace:
            metadata["namespace"] = namespace
        elif self.is_for_kubernetes:
            self.note(f"{_NAMESPACE_FIELD}: {_MISSING_NAMESPACE_ADVICE}", _NAMESPACE_FIELD)
        self.documents.append(
            {
                "apiVersion": API_VERSION,
                "kind": CLUSTER_KIND,
                "metadata": metadata,
                "spec": {"connection": connection, "backup": backup},
            }
        )

    def _url_or_placeholder(self, url: str, check: TextRule, field: str) -> str:
        """Return the URL if it is valid, else a placeholder, since an invalid one may contain a password."""
        try:
            if url != FILL_IN:
                check(url)
        except ConfigurationError as error:
            return self.fill_in(f"a URL is not carried over: {error.why}", field)
        return url

    def _allow_insecure(self, field: str) -> bool:
        """Add a note that the URL in `field` uses plain HTTP, and return True for `allowInsecure`.

        Plain HTTP stays allowed because the old tool allowed it.
        """
        self.note(
            f"{field}: plain HTTP exposes the credentials to anyone on the network path: use https", field
        )
        return True
