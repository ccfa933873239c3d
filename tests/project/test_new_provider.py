"""Tests CONTRIBUTING.md's recipe for a new storage provider, with a provider that exists only here.

The provider is added to a copy of the sources as the recipe says, and then used.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.harness.process import SLOWER

SOURCES = Path("src/bao_backup")

NEW = {
    "core/storage/providers/tray.py": """
from bao_backup.core.storage.providers.facts import ProviderFacts

TRAY = ProviderFacts(
    scheme="tray",
    url="tray://BUCKET/PREFIX",
    url_options={},
    exclusive_fields=(),
    unsupported_fields={"tags": "trays have none"},
)
""",
    "core/policies/tray.py": """
from bao_backup.core.policies.bundle import PolicyBundle
from bao_backup.core.policies.stores import StorePolicies


def tray_bundle(request):
    return PolicyBundle(subject="store", about=request.title, steps=(), notes=())


POLICIES = StorePolicies(tray_bundle)
""",
    "adapters/storage/tray/__init__.py": "",
    "adapters/storage/tray/open.py": """
from bao_backup.adapters.storage.adapter import StoreAdapter
from tests.fakes.store import MemoryStore


def open_tray(target, credentials, again):
    return MemoryStore()


ADAPTER = StoreAdapter(open_tray)
""",
}

#: For each module, maps an existing line to the new line that is inserted before it.
LINES = {
    "core/storage/providers/__init__.py": {
        '__all__ = ["Provider"]': "from bao_backup.core.storage.providers.tray import TRAY",
        "    @property": '    TRAY = "tray"',
        "    Provider.FILE: FOLDER,": "    Provider.TRAY: TRAY,",
    },
}

USE = """
from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.target_url import format_target_url, parse_target_url
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.policies.from_document import policy_request_for_document
from bao_backup.core.policies.registry import SUBJECTS
from bao_backup.core.policies.request import Accounts, Purpose

def cluster(**target):
    backup = {"schedule": "@daily", "target": {"provider": "tray", "bucket": "b", **target}}
    document = {"apiVersion": "openbao.org/v1alpha1", "kind": "OpenBaoCluster", "metadata": {"name": "prod"}}
    return parse_cluster({**document, "spec": {"backup": backup}}, strict=True)

def refusal(**target):
    try:
        cluster(**target)
    except DocumentError as error:
        return [problem.expected for problem in error.problems]

document = cluster()
store = open_store(document.spec.backup.target, {})
store.create("a/b", b"x")
print([stored.key for stored in store.list("")])
print(format_target_url(parse_target_url("tray://b/x/y")))
print(refusal(tags={"a": "b"}))
print(refusal(azure={"storageAccount": "a"}))
request = policy_request_for_document(document, Purpose.BACKUP, Accounts("a", "b"))
print([make(request).subject for make in SUBJECTS.values()])
"""


def test_a_provider_added_by_the_contributing_recipe_is_usable_without_other_changes(tmp_path: Path) -> None:
    """The recipe takes four new files and three lines in the list of providers.

    After that, the provider's store opens, and documents, target URLs, policies and the CRD support it.
    """
    copy = tmp_path / "src" / "bao_backup"
    shutil.copytree(SOURCES, copy, ignore=shutil.ignore_patterns("__pycache__"))
    for name, text in NEW.items():
        (copy / name).parent.mkdir(exist_ok=True)
        (copy / name).write_text(text, encoding="utf-8")
    for name, lines in LINES.items():
        text = (copy / name).read_text(encoding="utf-8")
        for before, line in lines.items():
            assert text.count(f"\n{before}") == 1, (name, before)
            text = text.replace(f"\n{before}", f"\n{line}\n{before}")
        (copy / name).write_text(text, encoding="utf-8")

    def run(*command: str) -> str:
        environment = {**os.environ, "PYTHONPATH": str(tmp_path / "src")}
        return subprocess.run(
            [sys.executable, *command],
            env=environment,
            capture_output=True,
            text=True,
            timeout=120 * SLOWER,
            check=True,
        ).stdout

    assert run("-c", USE).splitlines() == [
        "['a/b']",
        "tray://b/x/y",
        "['expected no value with provider tray: trays have none']",
        "['expected only with provider azure']",
        "['store', 'server', 'lifecycle']",
    ]
    assert "expected no value with provider tray: trays have none" in run("-m", "bao_backup", "crds")
