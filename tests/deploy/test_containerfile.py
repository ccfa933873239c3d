"""The Containerfile and its lock files. `tests/cluster/node/test_image.py` inspects the built image."""

import fnmatch
import re
import shlex
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from tests.adapters.keys.sealed_snapshots import DATA_KEY, sealed_by
from tests.adapters.keys.stand_in import AWS_KEY, GOOGLE_KEY, KeyService
from tests.cli.world import NO_METADATA_SERVICES
from tests.deploy.rendering import ROOT
from tests.harness import build
from tests.harness.environment import for_downloads

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer

FILE = ROOT / "deploy" / "Containerfile"
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))

Instruction = tuple[str, str]
#: The lock files from which an image can be built: for the whole program, or for runs only.
LOCKS = ("run.lock", "executor.lock")


def parse(text: str) -> list[Instruction]:
    """Return each instruction with its arguments, joining continued lines and dropping comments."""
    lines = [line for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")]
    joined = re.sub(r"\\\n\s*", "", "\n".join(lines))
    return [
        (word.upper(), rest.strip()) for word, _, rest in (line.partition(" ") for line in joined.split("\n"))
    ]


INSTRUCTIONS = parse(FILE.read_text(encoding="utf-8"))
LAST_FROM = max(index for index, (word, _) in enumerate(INSTRUCTIONS) if word == "FROM")
FINAL = INSTRUCTIONS[LAST_FROM:]


def of(word: str, instructions: list[Instruction] | None = None) -> list[str]:
    """The arguments of each instruction of that name."""
    return [rest for name, rest in (INSTRUCTIONS if instructions is None else instructions) if name == word]


def copied() -> list[str]:
    """The files and folders of the repository that the Containerfile copies, in any stage."""
    local = [shlex.split(rest) for rest in of("COPY") if "--from" not in rest]
    sources = [source for words in local for source in words[:-1]]
    return [each.replace("${LOCK}", lock) for each in sources for lock in (LOCKS if "$" in each else [""])]


def commands() -> list[list[str]]:
    """Return each command of the RUN instructions as a list of words."""
    steps = (re.sub(r"--mount=\S+", "", rest) for rest in of("RUN"))
    return [shlex.split(part) for step in steps for part in step.split("&&")]


def installs() -> list[list[str]]:
    """Return the `pip install` commands."""
    return [command for command in commands() if "pip" in command[0] and "install" in command]


def lock_of(name: str) -> dict[str, set[str]]:
    """Map each "name==version" of a lock file to its hashes."""
    text = (ROOT / "requirements" / name).read_text(encoding="utf-8").replace("\\\n", " ")
    return {
        line.split()[0]: set(re.findall(r"--hash=(sha256:[0-9a-f]{64})", line))
        for line in text.splitlines()
        if line
    }


def ignored(path: str) -> bool:
    """Whether .containerignore excludes a path from the build context: the last matching rule applies."""
    verdict = False
    for line in (ROOT / ".containerignore").read_text(encoding="utf-8").splitlines():
        rule = line.strip()
        if not rule or rule.startswith("#"):
            continue
        pattern = rule.removeprefix("!").replace("**/", "*")
        if fnmatch.fnmatch(path, pattern) or fnmatch.fnmatch(path, f"{pattern}/*"):
            verdict = not rule.startswith("!")
    return verdict


@pytest.mark.parametrize("source", copied())
def test_each_path_that_the_containerfile_copies_exists_and_is_not_ignored(source: str) -> None:
    path = ROOT / source
    assert path.exists()
    files = [path] if path.is_file() else list(path.rglob("*.py"))
    assert files
    assert [each for each in files if ignored(each.relative_to(ROOT).as_posix())] == []


@pytest.mark.parametrize(
    "path",
    [".git/config", ".venv/bin/python", "tests/conftest.py", "secrets/token", "src/x/__pycache__/y.pyc"],
)
def test_containerignore_excludes_git_venv_tests_secrets_and_bytecode(path: str) -> None:
    assert ignored(path)


def test_the_image_runs_as_a_numeric_non_root_user() -> None:
    """With `runAsNonRoot`, Kubernetes refuses an image whose user is given by name."""
    (user,) = of("USER", FINAL)
    assert re.fullmatch(r"[1-9][0-9]*:[1-9][0-9]*", user)
    after = FINAL[FINAL.index(("USER", user)) :]
    assert {word for word, _ in after} <= {"USER", "WORKDIR", "ENTRYPOINT"}


def test_the_entrypoint_is_bao_backup_in_exec_form_without_a_cmd() -> None:
    """The exec form starts no shell, so signals reach the program."""
    (entry,) = of("ENTRYPOINT", FINAL)
    assert entry == '["bao-backup"]'
    assert "bao-backup" in PROJECT["project"]["scripts"]
    assert "CMD" not in {word for word, _ in FINAL}


def test_each_pip_install_either_requires_hashes_or_uses_no_index() -> None:
    """Everything that pip downloads is in a lock file with hashes; the wheel is local."""
    assert len(installs()) == 3
    for command in installs():
        locked = {"--require-hashes", "--no-deps", "-r"} <= set(command)
        alone = {"--no-deps", "--no-index"} <= set(command)
        assert locked != alone, command


@pytest.mark.parametrize("name", [*LOCKS, "build.lock"])
def test_each_requirement_in_the_images_lock_files_has_a_hash(name: str) -> None:
    lock = lock_of(name)
    assert lock
    assert [requirement for requirement, hashes in lock.items() if not hashes] == []


def test_the_build_lock_file_pins_the_build_system_with_the_dev_lock_files_hashes() -> None:
    build, development = lock_of("build.lock"), lock_of("dev.lock")
    assert set(PROJECT["build-system"]["requires"]) <= build.keys()
    assert build == {requirement: development[requirement] for requirement in build}


def test_the_run_lock_file_includes_the_base_dependencies_and_every_extra() -> None:
    """The image and the Debian package have no pip with which a user could add one."""
    names = {requirement.split("==")[0] for requirement in lock_of("run.lock")}
    extras = PROJECT["project"]["optional-dependencies"].values()
    needed = [*PROJECT["project"]["dependencies"], *(each for extra in extras for each in extra)]
    assert {re.split(r"[\[<>=~]", each)[0] for each in needed} <= names


def test_the_containerfile_names_no_registry_and_pins_its_base_by_digest() -> None:
    """Each build machine has its own package index, and its own registry for the base image."""
    text = "\n".join(rest for _, rest in INSTRUCTIONS)
    assert re.findall(r"(?:https?://|--index-url|--extra-index-url|--find-links)\S*", text) == []
    assert [rest for rest in of("FROM") if "${PYTHON_IMAGE}" not in rest] == ["base"]
    base = of("ARG")[0]
    assert re.fullmatch(r"PYTHON_IMAGE=python:3\.\d+-slim@sha256:[0-9a-f]{64}", base)


def test_the_final_stage_builds_on_a_base_that_is_declared_before_the_builder() -> None:
    """Otherwise Podman 4.9 gives the image of every platform the builder's base."""
    assert of("FROM") == [
        "${PYTHON_IMAGE} AS base",
        "--platform=${BUILDPLATFORM} ${PYTHON_IMAGE} AS builder",
        "base",
    ]


def test_the_image_labels_have_the_projects_version_and_license() -> None:
    (labels,) = of("LABEL", FINAL)
    found = dict(word.split("=", 1) for word in shlex.split(labels))
    assert found["org.opencontainers.image.version"] == PROJECT["project"]["version"]
    assert found["org.opencontainers.image.licenses"] == PROJECT["project"]["license"]


def test_image_tags_in_the_guides_match_the_projects_version() -> None:
    """If a release forgot to update a page, its readers would run the previous image."""
    guides = [*ROOT.glob("docs/start/*.md"), *ROOT.glob("docs/how-to/*.md")]
    text = "".join(page.read_text(encoding="utf-8") for page in guides)
    assert set(re.findall(r"/bao-backup:(\d+(?:\.\d+)+)", text)) == {PROJECT["project"]["version"]}


def test_only_the_builder_has_run_instructions() -> None:
    """Building the image for another platform then needs no emulation."""
    _, builder, final = (index for index, (word, _) in enumerate(INSTRUCTIONS) if word == "FROM")
    assert of("RUN", INSTRUCTIONS[builder:final]) == of("RUN")


def test_the_executor_lock_file_is_a_subset_of_run_lock_without_the_extras() -> None:
    everything, runs = lock_of("run.lock"), lock_of("executor.lock")
    assert runs == {requirement: everything[requirement] for requirement in runs}
    without = {requirement.split("==")[0] for requirement in everything.keys() - runs.keys()}
    assert {"aiohttp", "kubernetes-asyncio", "google-cloud-kms", "azure-keyvault-keys"} <= without


@pytest.mark.servers
def test_a_backup_succeeds_with_only_the_libraries_of_the_executor_lock(tmp_path: Path) -> None:
    """The cloud logins and AES-GCM also load, and an AWS seal opens. What needs an extra exits 1."""
    libraries, target = tmp_path / "libraries", tmp_path / "target"
    target.mkdir()
    options = ("--quiet", "--no-index", "--find-links", build.binary("image-wheels"), "--target", libraries)
    lock = ROOT / "requirements" / "executor.lock"
    subprocess.run(
        [sys.executable, "-m", "pip", "install", *options, "-r", lock], env=for_downloads(), check=True
    )
    path = {"PYTHONPATH": f"{libraries}:{ROOT / 'src'}"}
    start = "import sys; from bao_backup.cli.main import run; sys.exit(run())"

    def call(*arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, "-S", "-c", start, *arguments],
            env=path | variables,
            capture_output=True,
            text=True,
            check=False,
        )

    with DevelopmentServer(DevelopmentCluster()) as server:
        login = {"BAO_ADDR": server.address, "BAO_TOKEN": server.cluster.root_token}
        done = call("backup", "--target", f"file://{target}", **login)
    assert done.returncode == 0, done.stderr
    assert len(list(target.rglob("*.snap"))) == 1
    clouds = ("s3.token_services", "gcs.federation", "azure.token_services")
    imports = "".join(f"import bao_backup.adapters.storage.{name};" for name in clouds)
    imports += "import bao_backup.cloud_auth.gcp;"
    opening = "from bao_backup.adapters.keys.aes_gcm import load_aes_gcm; load_aes_gcm()"
    subprocess.run([sys.executable, "-S", "-c", imports + opening], env=path, check=True)
    operator = call("operator", "--no-lease", "--image", "registry.example/bao-backup:1")
    assert operator.returncode == 1
    assert "[operator]" in operator.stderr

    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by("awskms", AWS_KEY, service.wrapped))
        login = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", **NO_METADATA_SERVICES}
        done = call("prove", str(snapshot), "--kms", AWS_KEY, "--kms-endpoint", service.url, **login)
    assert done.returncode == 0, done.stderr
    for seal, key, extra in (
        ("gcpckms", GOOGLE_KEY, "[gcp]"),
        ("azurekeyvault", "https://127.0.0.1:9/keys/seal", "[azure]"),
    ):
        snapshot.write_bytes(sealed_by(seal, "1", b"wrapped"))
        done = call("prove", str(snapshot), "--kms", key, **NO_METADATA_SERVICES)
        assert (done.returncode, "ExtraMissing" in done.stderr) == (1, True), done.stderr
        assert "the full image" in done.stderr
        assert extra in done.stderr.split()[-1]
