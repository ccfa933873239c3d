"""Chooses the kubeconfig files, and their context, as kubectl does."""

from __future__ import annotations

import os
from pathlib import Path

import yaml

from bao_backup.core.errors.configuration import ConfigurationError


def named_kubeconfig(kubeconfig: str) -> str:
    """The file of --kubeconfig, or else the list in KUBECONFIG, or else the usual file."""
    return kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"


def files_and_context(kubeconfig: str, context: str) -> tuple[str, str | None]:
    """The list of files that exist and are not empty, and the context.

    The first file with a current context decides. The library would take the last: another cluster.

    Raises ConfigurationError if there is no file, OSError, ValueError or YAMLError if one is unreadable.
    """
    paths = [os.path.expanduser(each) for each in named_kubeconfig(kubeconfig).split(os.pathsep) if each]
    found = {path: yaml.safe_load(Path(path).read_bytes()) for path in paths if Path(path).is_file()}
    usable = {path: content for path, content in found.items() if content is not None}
    if not usable:
        why = "it is empty" if found else "there is no such file"
        hint = "name another with --kubeconfig"
        raise ConfigurationError(f"read the kubeconfig {named_kubeconfig(kubeconfig)}", why, hint=hint)
    current = (content.get("current-context") for content in usable.values() if isinstance(content, dict))
    return os.pathsep.join(usable), context or next(filter(None, current), None)
