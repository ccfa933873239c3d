"""Chooses the kubeconfig files, and their context, as kubectl does."""

from __future__ import annotations

import os
from pathlib import Path

from kubernetes_asyncio.client import Configuration
from kubernetes_asyncio.config import ConfigException
from kubernetes_asyncio.config.kube_config import KubeConfigLoader, KubeConfigMerger


def usual_kubeconfig() -> str:
    """The list of files in KUBECONFIG, or else the default file."""
    return os.environ.get("KUBECONFIG") or "~/.kube/config"


def existing_files(kubeconfig: str) -> list[str]:
    """The file of --kubeconfig, or else the usual ones, without those that do not exist."""
    if kubeconfig:
        return [kubeconfig] if Path(kubeconfig).exists() else []
    paths = (os.path.expanduser(each) for each in usual_kubeconfig().split(os.pathsep))
    return [path for path in paths if os.path.exists(path)]


async def load_files(files: list[str], context: str, into: Configuration) -> None:
    """Load the named context, or else the first current one. The library would take the last.

    Raises ConfigException, and whatever the library raises for a file that it cannot read.
    """
    filled = [file for file in files if not _is_empty(Path(file))]
    if not filled:
        raise ConfigException("it is empty")
    merged = KubeConfigMerger(os.pathsep.join(filled))
    current = (content.get("current-context") for content in merged.config_files.values())
    loader = KubeConfigLoader(
        merged.config,
        active_context=context or next(filter(None, current), None),
        config_base_path=None,
        # For a renewed OpenID token. The library's own choice fails, after the old token is spent.
        config_persister=lambda _: merged.save_changes(),
    )
    await loader.load_and_set(into)


def _is_empty(path: Path) -> bool:
    """A pipe has no size, and can be read only once."""
    return path.is_file() and not path.stat().st_size
