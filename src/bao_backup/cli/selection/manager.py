"""Selects the manager of a command: the one on this machine, or the one on Kubernetes.

Loads the Kubernetes libraries only when they are needed.
"""

import functools
import importlib
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

import click

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.managers.folders import default_state_directory

#: Libraries of the extra "operator".
_OPERATOR_LIBRARIES = {"aiohttp", "kubernetes_asyncio"}


def state_option[Command: Callable[..., Any]](
    help_text: str = "State directory of `serve`.",
) -> Callable[[Command], Command]:
    """Add --state. Its default is appended to `help_text`."""
    return click.option(
        "--state",
        type=click.Path(path_type=Path, file_okay=False),
        envvar="BAO_BACKUP_STATE",
        default=default_state_directory,
        help=f"{help_text} Default: /var/lib/bao-backup for root, else ~/.local/state/bao-backup.",
    )


def page_option[Command: Callable[..., Any]](command: Command) -> Command:
    """Add --page and --no-page. Without either, the command gets None."""
    return click.option(
        "--page/--no-page",
        default=None,
        help="Serve the status page, which has no login. Default: only if --listen is on loopback.",
    )(command)


class ManagerSelection(NamedTuple):
    """The API server of a manager. Empty fields mean the default kubeconfig and its current context."""

    kubeconfig: str
    context: str

    @property
    def helm_options(self) -> tuple[str, ...]:
        """The options with which Helm reaches the same API server."""
        options: list[str] = []
        if self.kubeconfig:
            options += ["--kubeconfig", str(Path(self.kubeconfig).absolute())]
        if self.context:
            options += ["--kube-context", self.context]
        return tuple(options)


def manager_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add --kubernetes, --kubeconfig and --context, as the one argument `manager`.

    That argument is None if none of these options is given.
    """

    @click.option(
        "--kubernetes", is_flag=True, envvar="BAO_BACKUP_KUBERNETES", help="Use the operator on Kubernetes."
    )
    @click.option("--kubeconfig", metavar="FILE", default="", help="Kubeconfig to use. Implies --kubernetes.")
    @click.option(
        "--context",
        "kube_context",
        metavar="NAME",
        default="",
        help="Kubeconfig context to use. Implies --kubernetes.",
    )
    @functools.wraps(command)
    def with_manager(*, kubernetes: bool, kubeconfig: str, kube_context: str, **options: Any) -> Any:
        uses_kubernetes = kubernetes or kubeconfig or kube_context
        return command(
            manager=ManagerSelection(kubeconfig, kube_context) if uses_kubernetes else None, **options
        )

    return with_manager


def import_with_operator_extra(module: str) -> ModuleType:
    """Import a module that may need the extra "operator". Raises ConfigurationError without the extra."""
    try:
        return importlib.import_module(module)
    except ModuleNotFoundError as error:
        if error.name not in _OPERATOR_LIBRARIES:
            raise
        hint = "install the Kubernetes libraries: pip install '/path/to/bao-backup[operator]'"
        raise ConfigurationError(
            "connect to Kubernetes", f"{error.name} is not installed", hint=hint
        ) from error
