"""The result of a conversion, and the parts of documents that all formats share."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, NamedTuple

from bao_backup.core.convert.settings import Settings
from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND
from bao_backup.core.documents.connection import check_address
from bao_backup.core.documents.schema.checks import TextRule, check_endpoint
from bao_backup.core.errors.configuration import ConfigurationError, Problem
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.schedule.duration import format_duration

#: Why settings are not carried over.
NAMES = "backup names have a fixed format"
VERIFIED = "certificates are always verified; set the server's CA in spec.connection.caFile or caSecretRef"
NO_TIMEOUT = "the timeout of a backup is spec.backup.activeDeadlineSeconds, 4 hours by default"
UNKNOWN = "bao-backup has no such setting"
OF_THE_POD = "it configures the agent's pod; add what runs need to spec.backup.jobTemplate"

#: Stands for a value that is not known. No bucket, path or URL has this form, so the document is refused
#: until somebody has filled it in.
FILL_IN = "<FILL IN>"
ADDRESSES, AUTH, SCHEDULE = "spec.connection.addresses", "spec.backup.auth", "spec.backup.schedule"
TARGET, RETENTION = "spec.backup.target", "spec.backup.retention"

_VARIABLE, _FILE = "env://", "file://"
#: What envsubst, Helm, Ansible or a plugin of Argo CD replaced.
_TEMPLATE = re.compile(r"\$\{.*\}|^\$[A-Z_]+$|\{\{.*\}\}|<path:.*>")


class SecretValue(NamedTuple):
    """Where the value of a secret is. Only one field is set. None is set: somebody must fill it in."""

    text: str = ""
    #: The environment variable that has it.
    variable: str = ""
    #: The file that has it, relative to the old configuration.
    file: str = ""
    #: A place that only a person can read, such as "the key id of the Secret store".
    source: str = ""


class Mark(NamedTuple):
    """A note, and the line of the documents that it concerns."""

    message: str
    #: Empty: the whole file.
    field: str
    #: The number of the document. None: each.
    document: int | None


def secret_value(text: str) -> SecretValue:
    """Read a secret's setting. "env://NAME" and "file://PATH" name the place of the value."""
    if text.startswith(_VARIABLE):
        return SecretValue(variable=text.removeprefix(_VARIABLE))
    if text.startswith(_FILE):
        return SecretValue(file=text.removeprefix(_FILE))
    if _TEMPLATE.fullmatch(text):
        return SecretValue(source="the value that the template inserted")
    return SecretValue(text=text)


def every(seconds: int) -> str:
    """The schedule with this period."""
    return f"@every {format_duration(timedelta(seconds=seconds))}"


@dataclass
class Conversion:
    """Documents, the secrets that they name, and notes for the person."""

    #: The servers that the person named, and those in the person's shell.
    addresses: tuple[str, ...] = ()
    shell: tuple[str, ...] = ()
    documents: list[dict[str, Any]] = field(default_factory=list)
    #: Name of the Secret -> key -> value.
    secrets: dict[str, dict[str, SecretValue]] = field(default_factory=dict)
    marks: list[Mark] = field(default_factory=list)
    #: Whether a document is invalid until a person completes it.
    incomplete: bool = False

    @property
    def notes(self) -> list[str]:
        """Each message once: "snapshots.nameSuffix: not carried over: ..."."""
        return list(dict.fromkeys(mark.message for mark in self.marks))

    def note(self, message: str, field: str = "", document: int | None = None) -> None:
        """Add a note for people, which also marks the line of this field.

        Documents differ in their targets, so a note on the target is for the one that is added next.
        """
        if document is None and field.startswith(TARGET):
            document = len(self.documents)
        mark = Mark(message, field, document)
        if mark not in self.marks:
            self.marks.append(mark)

    def fill_in(self, why: str, field: str) -> str:
        """The placeholder for a field, with a note."""
        self.incomplete = True
        self.note(f"{why}; fill in {field}", field)
        return FILL_IN

    def mark_invalid(self, document: int, problems: Iterable[Problem]) -> None:
        """Add a note for each problem of a document, but for placeholders: they have one."""
        self.incomplete = True
        known = {
            mark.field
            for mark in self.marks
            if "; fill in " in mark.message and mark.document in (None, document)
        }
        for problem in problems:
            if known.isdisjoint((problem.path, problem.path.partition("[")[0])):
                self.note(f"{problem.path}: {problem.expected}", problem.path, document)

    def drop(self, settings: Settings, *names: str, why: str, field: str = "") -> None:
        """Leave these settings out, with a note for each that is set."""
        for name in names:
            if settings.ignore(name):
                self.note(f"{settings.place(name)}: not carried over: {why}", field)

    def drop_unread(self, settings: Settings) -> None:
        """Add a note for each setting that was wrong, or not read."""
        for message in settings.wrong():
            self.note(message)
        for place in settings.unread():
            self.note(f"{place}: not carried over: {UNKNOWN}")

    def plain(self, settings: Settings, name: str, field: str, *, needed: bool = False) -> str:
        """A text that is not secret.

        If it only names a variable or a file, there is a note, and the text is empty, or FILL_IN if `needed`.
        """
        text = settings.text(name)
        if not (text.startswith((_VARIABLE, _FILE)) or _TEMPLATE.search(text)):
            return text
        source = text if text.startswith((_VARIABLE, _FILE)) else "a template"
        why = f"{settings.place(name)}: its value came from {source}"
        if needed:
            return self.fill_in(why, field)
        self.note(f"{why}; set it in {field}", field)
        return ""

    def servers(self, named: tuple[str, ...], default: str = "") -> tuple[str, ...]:
        """The servers: those of --address, else of the configuration, else of the shell, else the default."""
        if self.addresses:
            if named and named != self.addresses:
                self.note(f"{ADDRESSES}: --address replaces the servers in the configuration", ADDRESSES)
            return self.addresses
        if named:
            return named
        why = "the configuration names no server"
        if not (self.shell or default):
            return (self.fill_in(why, ADDRESSES),)
        source = "BAO_ADDR or VAULT_ADDR from this shell" if self.shell else "the tool's default"
        self.note(f"{ADDRESSES}: {why}, so this is {source}", ADDRESSES)
        return self.shell or (default,)

    def note_service_account(self, values: Settings) -> None:
        """Say that runs have another ServiceAccount than a chart's agent."""
        account = values.section("serviceAccount")
        for name in ("create", "name", "extraLabels"):
            account.ignore(name)
        why = "runs have their own ServiceAccount: bind the role to it, as `bao-backup policy server` shows"
        self.note(f"{AUTH}: {why}", AUTH)
        self.drop(account, "annotations", why="set a cloud identity in target.workloadIdentity or roleArn")

    def secret(self, name: str, values: dict[str, SecretValue]) -> dict[str, str]:
        """Keep a Secret, and return the reference to it."""
        self.secrets.setdefault(name, {}).update(values)
        return {"name": name}

    def add(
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
            name: of the cluster.
            addresses: URLs of its servers.
            login: the fields of `spec.backup` for the login.
            target: `spec.backup.target`.
            schedule: `spec.backup.schedule`.
            retention: `spec.backup.retention`. Rules of 0 are left out.
            namespace: of the document. Empty: none is written.
        """
        urls = [self._url(address, check_address, ADDRESSES) for address in addresses]
        connection: dict[str, Any] = {"addresses": urls}
        if any(is_exposed(url) for url in urls):
            connection["allowInsecure"] = self._allow_insecure(ADDRESSES)
        if "endpoint" in target:
            target = target | {
                "endpoint": self._url(target["endpoint"], check_endpoint, f"{TARGET}.endpoint")
            }
            if is_exposed(target["endpoint"]):
                target["allowInsecure"] = self._allow_insecure(f"{TARGET}.endpoint")
        if target.get("bucket", FILL_IN) != FILL_IN and "credentialsSecretRef" not in target:
            why = "the old tool used variables such as AWS_ACCESS_KEY_ID, or a cloud identity"
            self.note(f"{TARGET}: there are no credentials: {why}; runs need one of these too", TARGET)
        backup = {"schedule": schedule, **login, "target": target}
        if any(retention.values()):
            backup["retention"] = retention
        self.documents.append(
            {
                "apiVersion": API_VERSION,
                "kind": CLUSTER_KIND,
                "metadata": {"name": name, **({"namespace": namespace} if namespace else {})},
                "spec": {"connection": connection, "backup": backup},
            }
        )

    def _url(self, url: str, check: TextRule, field: str) -> str:
        """The URL if it is valid. Another one may hold a password, and stays out of the document."""
        try:
            if url != FILL_IN:
                check(url)
        except ConfigurationError as error:
            return self.fill_in(f"a URL is not carried over: {error.why}", field)
        return url

    def _allow_insecure(self, field: str) -> bool:
        """Allow plain HTTP, as the other tool does, with a note about the risk."""
        self.note(
            f"{field}: plain HTTP exposes the credentials to anyone on the network path: use https", field
        )
        return True
