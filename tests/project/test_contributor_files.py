"""The files that editors and pre-commit read have the form that each of them expects."""

from __future__ import annotations

import json
import re
import tomllib
from typing import Any

import yaml
from tests.project.tree import ROOT

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))


def hooks() -> list[dict[str, Any]]:
    """Every hook of pre-commit."""
    config = yaml.safe_load((ROOT / ".pre-commit-config.yaml").read_text(encoding="utf-8"))
    return [hook for repository in config["repos"] for hook in repository["hooks"]]


def test_hooks_download_nothing() -> None:
    """They run the tools of the virtual environment, which are pinned with hashes."""
    config = yaml.safe_load((ROOT / ".pre-commit-config.yaml").read_text(encoding="utf-8"))
    assert {repository["repo"] for repository in config["repos"]} == {"local"}
    assert {hook["language"] for hook in hooks()} == {"system"}
    assert [hook["id"] for hook in hooks() if not hook["entry"].startswith(".venv/bin/")] == []


def test_hooks_run_what_make_lint_runs() -> None:
    """Each of its tools, besides the checks of the project's tests."""
    lint = re.search(
        r"^lint:.*\n((?:\t.+\n)+)", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE
    )
    assert lint
    tools = set(re.findall(r"\$\(BIN\)/([a-z-]+)", lint[1]))
    assert tools == {hook["entry"].split()[0].rpartition("/")[2] for hook in hooks()} - {"pytest"}


def test_the_container_for_development_can_run_the_project() -> None:
    """It has a supported Python, and uses a target of the Makefile."""
    content = json.loads((ROOT / ".devcontainer" / "devcontainer.json").read_text(encoding="utf-8"))
    found = re.fullmatch(r"python:3\.(\d+)", content["image"])
    assert found
    assert int(found[1]) >= int(PROJECT["project"]["requires-python"].rpartition(".")[2])
    assert content["postCreateCommand"] == "make .venv/.installed"
