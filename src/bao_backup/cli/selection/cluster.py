"""Selects the cluster of a command: from a configuration, a target, or the environment of a Job."""

import dataclasses
import functools
import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource
from msgspec.structs import replace

from bao_backup.cli.invocation import read_cached
from bao_backup.cli.selection.target_url import backup_folder_url, normalize_target_option
from bao_backup.core import shell
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem
from bao_backup.core.run.environment import SETTINGS_VARIABLE, from_environment
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE
from bao_backup.host.file_names import absolute_unless_secret
from bao_backup.terminal.output import print_message

if TYPE_CHECKING:  # runs that the environment configures do not read documents
    from bao_backup.adapters.documents import Document
    from bao_backup.core.documents.backup import BackupSpec
    from bao_backup.core.documents.cluster import OpenBaoCluster


#: The parameters that name a backup.
_BACKUP_PARAMETERS = ("key", "what", "old", "new", "first", "second")
#: The file that `init` writes. It is never read implicitly: a document can send files to any host.
_INIT_DOCUMENT_NAME = "clusters.yaml"

verbose_option = click.option(
    "--verbose",
    "-v",
    is_flag=True,
    expose_value=False,
    help="Print more detail, and the cause of an error.",
)

secrets_option = click.option(
    "--secrets",
    type=click.Path(path_type=Path, file_okay=False),
    envvar="BAO_BACKUP_SECRETS",
    help="Folder with a subfolder for each Secret. Default: `secrets` beside the configuration.",
)


def source_options[F: Callable[..., Any]](command: F) -> F:
    """Add --config, --cluster, --secrets and --verbose."""
    options = (
        click.option(
            "--config",
            "-c",
            type=click.Path(path_type=Path),
            envvar="BAO_BACKUP_CONFIG",
            help="Configuration file or folder; - for standard input. It holds OpenBaoCluster documents."
            " Default: BAO_BACKUP_CONFIG.",
        ),
        click.option(
            "--cluster",
            metavar="[NAMESPACE/]NAME",
            envvar="BAO_BACKUP_CLUSTER",
            help="The cluster to use, if there are several. Default: the only one; with --target,"
            " `backup` and `check` use default/openbao.",
        ),
        secrets_option,
        verbose_option,
    )
    for option in reversed(options):
        command = option(command)
    return command


@dataclasses.dataclass(frozen=True)
class ClusterSelection:
    """The cluster and the location of its backups, as the options select them."""

    config: Path | None = None
    cluster: str | None = None
    secrets: Path | None = None
    #: A target's URL, in the form of `core.documents.target_url`, instead of a configuration.
    target: str | None = None
    #: The folder with the target's credentials. None: use the environment.
    credentials: Path | None = None
    #: Files with the public keys that may sign backups. Empty: use those of the document.
    trusted_keys: tuple[Path, ...] = ()
    #: One of the document's targets. None: the primary target, or all targets for commands that read.
    target_name: str | None = None
    #: Whether --config is on the command line, and not only in BAO_BACKUP_CONFIG.
    config_is_explicit: bool = False
    #: The files of --identity, and the public keys of --encrypt-to.
    identity_files: tuple[Path, ...] = ()
    recipients: tuple[str, ...] = ()

    def without_config(self) -> ClusterSelection:
        """Return the selection without the configuration, for commands that need only the target."""
        return dataclasses.replace(self, config=None)


def selection_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that select a cluster and its backups, as the one argument `source`."""

    @functools.wraps(command)
    def with_source(**options: Any) -> Any:
        parameter_source = click.get_current_context().get_parameter_source
        if _is_explicit(parameter_source("config")) and not _is_explicit(parameter_source("target")):
            # An explicit --config takes precedence over a target from the environment.
            options["target"] = None
            if not _is_explicit(parameter_source("credentials")):
                options["credentials"] = None
        if options["target"]:
            options["target"] = normalize_target_option(options["target"])
        elif options["config"] is None and not options.get("manager"):
            options["target"] = _target_from_backup_url()
        if options["cluster"]:
            options["cluster"] = options["cluster"].strip("/") or options["cluster"]
        names = ("config", "cluster", "secrets", "target", "target_name", "credentials", "trusted_keys")
        source = ClusterSelection(
            **{name: options.pop(name) for name in names},
            config_is_explicit=_is_explicit(parameter_source("config")),
            identity_files=options.pop("identity_files", ()),
            recipients=options.pop("encrypt_to", ()),
        )
        if source.target_name and (source.config is None or source.target) and not options.get("manager"):
            hint = "give --config FILE, and no --target"
            raise ConfigurationError("use --target-name", "target names exist only in a document", hint=hint)
        with _allow_user_login(allowed=source.config is not None or source.target is not None):
            return command(source=source, **options)

    target_option = click.option(
        "--target",
        metavar="URL",
        envvar="BAO_BACKUP_TARGET",
        help="Bucket URL or folder, instead of --config. URLs:"
        f" {', '.join(provider.facts.url for provider in Provider)}."
        " Add ?endpoint=URL&region=NAME&pathStyle=true if needed.",
    )
    target_name_option = click.option(
        "--target-name",
        metavar="NAME",
        help="Use only this target of the document: primary, or a secondary one.",
    )
    credentials_option = click.option(
        "--credentials",
        type=click.Path(path_type=Path),
        envvar="BAO_BACKUP_CREDENTIALS",
        help="Env file, AWS credentials file, or folder with one file for each credential. Default: the"
        " environment.",
    )
    trusted_key_option = click.option(
        "--trusted-key",
        "trusted_keys",
        type=click.Path(path_type=Path, dir_okay=False),
        multiple=True,
        help="Trust only backups signed with this public key (PEM). Repeatable. Default: the document's.",
    )
    return source_options(
        target_option(target_name_option(credentials_option(trusted_key_option(with_source))))
    )


def _target_from_backup_url() -> str | None:
    """Return the folder of a backup that is given as a URL, so that --target is not needed."""
    parameters = click.get_current_context().params
    folders = (backup_folder_url(parameters.get(name) or "") for name in _BACKUP_PARAMETERS)
    return next(filter(None, folders), None)


def _is_explicit(source: ParameterSource | None) -> bool:
    """Whether an option is on the command line."""
    return source is ParameterSource.COMMANDLINE


@contextmanager
def _allow_user_login(*, allowed: bool) -> Iterator[None]:
    """Within this context, allow the user's own cloud login, and report its use.

    The caller sets `allowed` for a command with --config or --target. A manager starts its runs with neither,
    so they never use a personal login.
    """
    if not allowed:
        yield
        return
    from bao_backup.adapters.storage.credentials.user_login import listen_for_logins

    quiet = click.get_current_context().params.get("quiet")
    was_set = USER_LOGIN_VARIABLE in os.environ

    @functools.cache
    def report_once(login: str) -> None:
        if not quiet:
            print_message(f"cloud login: {login}; {USER_LOGIN_VARIABLE}=false turns it off")

    os.environ.setdefault(USER_LOGIN_VARIABLE, "true")
    try:
        with listen_for_logins(report_once):
            yield
    finally:
        if not was_set:
            os.environ.pop(USER_LOGIN_VARIABLE, None)


def check_option_conflicts(source: ClusterSelection) -> None:
    """Raise ConfigurationError for options that contradict each other."""
    doing = "find the backups"
    if source.target is not None and source.config is not None and source.config_is_explicit:
        why = "--config and --target both name a location"
        hint = "omit one of them"
        if "://" not in source.target:
            hint = "to select a target of the document by its name, give --target-name"
        raise ConfigurationError(doing, why, hint=hint)
    if source.target is None and source.credentials is not None:
        hint = "give --target URL; with --config, use credentialsSecretRef in the document instead"
        raise ConfigurationError(doing, "--credentials needs --target", hint=hint)


def split_cluster_name(cluster: str) -> tuple[str, str]:
    """Split `[NAMESPACE/]NAME` into the namespace, which is "default" unless given, and the name."""
    namespace, _, name = cluster.rpartition("/")
    return namespace or "default", name


def load_settings(config: Path | None, cluster: str | None, secrets: Path | None) -> RunSettings:
    """Load the settings of the selected cluster."""
    if config is not None:
        return load_document(config, cluster, secrets)[0]
    if cluster is not None:
        raise ConfigurationError(
            f"find the cluster {cluster}", "--cluster needs --config", hint=_selection_hint()
        )
    if not os.environ.get(SETTINGS_VARIABLE):
        raise missing_configuration_error()
    return from_environment(os.environ)


def missing_configuration_error() -> ConfigurationError:
    """Return the error for a command that needs a configuration, but was given none."""
    why = "--config is missing, and BAO_BACKUP_CONFIG is not set"
    return ConfigurationError("find the configuration", why, hint=_selection_hint())


def _selection_hint() -> str:
    """Return the hint for a command that was given no cluster."""
    context = click.get_current_context(silent=True)
    takes_target = context is None or any(option.name == "target" for option in context.command.params)
    target = ", or --target with a folder or a URL such as s3://BUCKET/PREFIX" if takes_target else ""
    if os.path.isfile(_INIT_DOCUMENT_NAME):
        export = f"export BAO_BACKUP_CONFIG={shell.quote(os.path.abspath(_INIT_DOCUMENT_NAME))}"
        return f"give --config ./{_INIT_DOCUMENT_NAME}{target}; to use that file for every command: {export}"
    return f"give --config FILE{target}; bao-backup init --production writes a first configuration"


def with_trusted_keys(settings: RunSettings, source: ClusterSelection) -> RunSettings:
    """Replace the trusted keys in the settings with those of --trusted-key, if it is given."""
    if not source.trusted_keys:
        return settings
    from bao_backup.wiring import read_trusted_keys

    trusted_keys = read_trusted_keys(source.trusted_keys)
    if not settings.signing_key:
        print_message(
            "warning: new backups are not signed, so commands with this --trusted-key will refuse them; to"
            " sign them, use --config with a document that sets spec.backup.signing"
        )
    return replace(settings, trusted_keys=trusted_keys)


def load_all_settings(config: Path, secrets: Path | None) -> list[RunSettings]:
    """Load the settings of every cluster in a configuration. There is at least one."""
    from bao_backup.core.resolve.local import settings_from_document

    folder = resolve_secrets_folder(config, secrets)
    settings = []
    for documents in _read_cluster_documents(config).values():
        with _parse_document(documents) as document:
            settings.append(settings_from_document(document, folder))
    return settings


def load_document(
    config: Path,
    cluster: str | None,
    secrets: Path | None,
    task: Task | None = None,
    target: str | None = None,
) -> tuple[RunSettings, BackupSpec | None]:
    """Return the selected cluster's settings and `spec.backup`, optionally for one task and target."""
    from bao_backup.core.resolve.local import settings_from_document
    from bao_backup.core.run.tasks import document_for_run, document_for_target

    with open_document(config, cluster) as full_document:
        document = document_for_target(full_document, target)
        settings = settings_from_document(
            document_for_run(task, document), resolve_secrets_folder(config, secrets)
        )
    return replace(settings, trigger=Trigger.MANUAL), document.spec.backup  # only manual runs have --config


def open_document(config: Path, cluster: str | None) -> AbstractContextManager[OpenBaoCluster]:
    """Read the selected cluster's document. It may lack fields that a run needs.

    A DocumentError inside the `with` block gets the file and the line of each problem, too.
    """
    by_name = _read_cluster_documents(config)
    return _parse_document(by_name[_choose_cluster(cluster, list(by_name), config)])


def open_documents(config: Path, cluster: str | None) -> Iterator[AbstractContextManager[OpenBaoCluster]]:
    """Yield a context manager for the named cluster's document, or one for each cluster if none is named.

    Each works like that of `open_document`. The configuration's files are searched only once.
    """
    if cluster:
        return iter([open_document(config, cluster)])
    return map(_parse_document, _read_cluster_documents(config).values())


def read_name_and_receivers(config: Path, cluster: str | None) -> tuple[str, tuple[str, ...]]:
    """Return the selected cluster's NAMESPACE/NAME and receiver names, even from an invalid document."""
    by_name = _read_cluster_documents(config)
    name = _choose_cluster(cluster, list(by_name), config)
    value: Any = by_name[name][0].content
    for field in ("spec", "backup", "notify"):
        value = value.get(field) if isinstance(value, dict) else None
    receivers = tuple(map(str, value)) if isinstance(value, list) else ()
    return name, receivers


def _read_cluster_documents(config: Path) -> dict[str, list[Document]]:
    """Read a configuration's cluster documents, grouped by NAMESPACE/NAME. There is at least one."""
    from bao_backup.adapters.documents import STANDARD_INPUT, document_files, read_documents
    from bao_backup.core.documents.cluster import CLUSTER_KIND

    files = [config] if config == STANDARD_INPUT else document_files(config)
    documents = [document for file in files for document in read_cached(file, read_documents)]
    by_name: dict[str, list[Document]] = {}
    for document in documents:
        _print_warnings_once(document.warnings())
        if document.content.get("kind") == CLUSTER_KIND:
            by_name.setdefault(_qualified_name(document.content), []).append(document)
    if not by_name:
        kinds = sorted({str(document.content.get("kind")) for document in documents})
        why = f"its documents have the kind {', '.join(kinds)}" if kinds else "it contains no documents"
        hint = f"add a document of kind {CLUSTER_KIND}, in a file that ends in .yaml, .yml or .json"
        raise ConfigurationError(f"find a cluster in {config}", why, hint=hint)
    return by_name


@contextmanager
def _parse_document(documents: list[Document]) -> Iterator[OpenBaoCluster]:
    """Yield the parsed cluster, and add file and line to any DocumentError raised in this context.

    Raises ConfigurationError if several documents have the cluster's name.
    """
    from bao_backup.core.documents.cluster import parse_cluster

    if len(documents) > 1:
        files = " and ".join(sorted({str(document.source) for document in documents}))
        doing = f"find the cluster {_qualified_name(documents[0].content)}"
        why = f"{len(documents)} documents have this name, in {files}"
        raise ConfigurationError(doing, why, hint="remove or rename all but one")
    document = documents[0]
    try:
        cluster = parse_cluster(document.content, strict=True)
        ignored = (Problem(path, "this field has no effect here") for path in cluster.ignored)
        _print_warnings_once(document.with_line_numbers((*cluster.warnings, *ignored)))
        yield cluster
    except DocumentError as error:
        raise DocumentError(error.doing, document.with_line_numbers(error.problems)) from None


def _print_warnings_once(warnings: list[Problem]) -> None:
    """Print each warning once, although a command may read its documents twice."""
    context = click.get_current_context(silent=True)
    shown = context.meta.setdefault("bao_backup.warnings", set()) if context else set()
    for warning in warnings:
        if warning not in shown:
            shown.add(warning)
            print_message(f"warning: {warning.path}: {warning.expected}")


def _choose_cluster(cluster: str | None, names: list[str], config: Path) -> str:
    """Return the NAMESPACE/NAME that --cluster selects, or the only one. Raises ConfigurationError."""
    why = f"it has {', '.join(names)}" if len(names) > 1 else f"it has only {names[0]}"
    if not cluster:
        if len(names) > 1:
            raise ConfigurationError(f"choose a cluster of {config}", why, hint="name one with --cluster")
        return names[0]
    wanted = cluster if "/" in cluster else f"default/{cluster}"
    if wanted not in names:
        from difflib import get_close_matches

        candidates = {name if "/" in cluster else name.partition("/")[2]: name for name in names}
        closest = get_close_matches(cluster, candidates, n=1)
        hint = f"did you mean {candidates[closest[0]]}?" if closest else "name one of them with --cluster"
        raise ConfigurationError(f"find the cluster {cluster} in {config}", why, hint=hint)
    return wanted


def resolve_secrets_folder(config: Path, secrets: Path | None) -> str:
    """Return the folder of Secrets: --secrets, or else `secrets` next to the configuration."""
    if secrets is not None:
        return absolute_unless_secret(secrets)
    folder = config if os.path.isdir(config) else config.parent
    return str(Path(absolute_unless_secret(folder), "secrets"))


def _qualified_name(content: dict[str, Any]) -> str:
    metadata = content["metadata"] if isinstance(content.get("metadata"), dict) else {}
    return f"{metadata.get('namespace') or 'default'}/{metadata.get('name') or ''}"
