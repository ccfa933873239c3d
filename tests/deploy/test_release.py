"""The parts of a release besides its packages."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from tests.deploy.rendering import CHART, ROOT, call_helm, container_of
from tests.deploy.test_containerfile import lock_of
from tests.harness import build
from tests.project.nested import run_make
from tools import conda
from tools.release import bundled_python, project_version

WORKFLOW = ROOT / ".github" / "workflows" / "release.yml"
STEPS = yaml.safe_load(WORKFLOW.read_text(encoding="utf-8"))["jobs"]["build"]["steps"]
#: The lines of all steps, in the order in which they run.
COMMANDS = [line for step in STEPS for line in step.get("run", "").splitlines()]
REPOSITORY = "registry.example/team/bao-backup"
ARCHITECTURE = bundled_python.own_architecture()
SBOM_OF_PACKAGE = f"bao-backup_{project_version()}_{ARCHITECTURE}.deb.cdx.json"


def make_chart(folder: Path, *, source: str = "", repository: str = "") -> Path:
    """Run `make chart` on a copy of the chart, and return the package."""
    shutil.copytree(CHART, folder / "deploy" / "chart")
    variables = (f"HELM={build.binary('helm')}", f"SOURCE={source}", f"REPOSITORY={repository}")
    done = run_make(folder, "", "chart", *variables)
    assert done.returncode == 0, done.stderr
    (package,) = (folder / "dist").iterdir()
    return package


@pytest.fixture(scope="module")
def released_chart(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The chart, packaged as by the workflow."""
    return make_chart(tmp_path_factory.mktemp("released"), repository=REPOSITORY)


def make_sboms(folder: Path) -> dict[str, dict]:
    """Run the program behind `make sbom`, and map each file's name to its content."""
    variables = {"PATH": os.environ["PATH"], "PYTHONPATH": str(build.binary("release"))}
    subprocess.run([sys.executable, "-m", "tools.release.sbom", folder], cwd=ROOT, env=variables, check=True)
    return {file.name: json.loads(file.read_text()) for file in folder.iterdir()}


@pytest.fixture(scope="module")
def sboms(tmp_path_factory: pytest.TempPathFactory) -> dict[str, dict]:
    """The SBOMs of a release, by their files' names."""
    return make_sboms(tmp_path_factory.mktemp("sboms"))


def components_of(sbom: dict, purl_type: str) -> list[dict]:
    """Return the components that come from PyPI ("pypi") or from conda-forge ("conda")."""
    return [each for each in sbom["components"] if each["purl"].startswith(f"pkg:{purl_type}/")]


@pytest.mark.servers
@pytest.mark.parametrize(
    ("name", "lock"),
    [
        pytest.param("bao-backup.cdx.json", "run.lock", id="image"),
        pytest.param("bao-backup-slim.cdx.json", "executor.lock", id="slim image"),
        pytest.param(SBOM_OF_PACKAGE, "run.lock", id="package"),
    ],
)
def test_each_sbom_lists_exactly_the_libraries_and_versions_of_its_lock_file(
    sboms: dict[str, dict], name: str, lock: str
) -> None:
    libraries = components_of(sboms[name], "pypi")
    assert sboms[name]["metadata"]["component"]["name"] == "bao-backup"
    assert {f"{each['name']}=={each['version']}" for each in libraries} == set(lock_of(lock))


@pytest.mark.servers
def test_only_the_packages_sbom_lists_the_conda_packages_with_their_hashes(sboms: dict[str, dict]) -> None:
    assert [name for name, sbom in sboms.items() if components_of(sbom, "conda")] == [SBOM_OF_PACKAGE]
    listed = {each["name"]: each for each in components_of(sboms[SBOM_OF_PACKAGE], "conda")}
    pinned = {each.name: each for each in conda.pins(bundled_python.lock_of(ARCHITECTURE))}
    assert {name: (each["version"], each["hashes"]) for name, each in listed.items()} == {
        name: (each.version, [{"alg": "SHA-256", "content": each.sha256}]) for name, each in pinned.items()
    }
    openssl = pinned["openssl"]
    qualifiers = f"build={openssl.build}&channel=conda-forge&subdir={openssl.subdir}&type=conda"
    assert listed["openssl"]["purl"] == f"pkg:conda/openssl@{openssl.version}?{qualifiers}"


@pytest.mark.servers
def test_the_sboms_are_reproducible(sboms: dict[str, dict], tmp_path: Path) -> None:
    assert make_sboms(tmp_path) == sboms


@pytest.mark.servers
@pytest.mark.parametrize(
    "source", ["", "https://git.example/team/bao-backup"], ids=["no address", "released"]
)
def test_make_chart_sets_home_and_sources_only_if_a_source_url_is_given(tmp_path: Path, source: str) -> None:
    done = call_helm("show", "chart", make_chart(tmp_path, source=source))
    chart = yaml.safe_load(done.stdout)
    assert (chart.get("home", ""), chart.get("sources", [])) == (source, [source] if source else [])


@pytest.mark.servers
@pytest.mark.parametrize(
    ("values", "repository"),
    [
        pytest.param({}, REPOSITORY, id="no values"),
        pytest.param({"image": None}, REPOSITORY, id="empty section"),
        pytest.param({"image": {"repository": "mirror.example/own"}}, "mirror.example/own", id="own value"),
    ],
)
def test_the_released_chart_runs_the_released_image_unless_the_user_names_another(
    released_chart: Path, values: dict[str, object], repository: str
) -> None:
    done = call_helm("template", "x", released_chart, "--values", "-", values=values)
    assert done.returncode == 0, done.stderr
    container = container_of([each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each])
    assert container["image"] == f"{repository}:{project_version()}"
    assert f"--image={container['image']}" in container["args"]


@pytest.mark.servers
def test_the_released_charts_values_differ_from_the_sources_only_in_the_repository(
    released_chart: Path,
) -> None:
    """`helm upgrade --reuse-values` would keep a tag, a digest or `run.image`, and so the old version."""
    expected = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))
    expected["image"] |= {"repository": REPOSITORY, "tag": "", "digest": ""}
    expected["run"]["image"] = ""
    assert yaml.safe_load(call_helm("show", "values", released_chart).stdout) == expected


@pytest.mark.servers
def test_a_chart_packaged_without_a_repository_requires_image_repository(tmp_path: Path) -> None:
    done = call_helm("template", "x", make_chart(tmp_path))
    assert done.returncode != 0
    assert "image.repository" in done.stderr


def test_the_artifact_hub_annotation_lists_exactly_the_charts_crds() -> None:
    """Chart catalogues display the CRDs with these names and versions."""
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text(encoding="utf-8"))
    listed = {
        (each["name"], each["kind"], each["version"])
        for each in yaml.safe_load(chart["annotations"]["artifacthub.io/crds"])
    }
    crds = [
        yaml.safe_load(path.read_text(encoding="utf-8")) for path in (CHART / "files" / "crds").glob("*.yaml")
    ]
    assert listed == {
        (crd["metadata"]["name"], crd["spec"]["names"]["kind"], version["name"])
        for crd in crds
        for version in crd["spec"]["versions"]
    }


def test_the_release_workflow_calls_only_make_targets_that_exist() -> None:
    """The workflow runs only at a release, so nothing else would reveal a missing target in time."""
    calls = [command.split()[1:] for command in COMMANDS if command.startswith("make ")]
    called = {word for words in calls for word in words if "=" not in word}
    assert {"notes", "dist", "chart", "sbom", "deb", "image", "check-image", "sign"} == called
    targets = re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE)
    assert called <= set(targets)


def test_the_release_workflow_prepares_and_checks_everything_before_its_first_push() -> None:
    first_push = next(index for index, command in enumerate(COMMANDS) if " push " in command)
    before, after = "\n".join(COMMANDS[:first_push]), "\n".join(COMMANDS[first_push:])
    checked = re.findall(r'^make check-image IMAGE="(\S+)"', before, re.MULTILINE)
    pushed = re.findall(r'"docker://(\S+)"', after)
    assert checked == pushed == ["$REPOSITORY:$VERSION", "$REPOSITORY:$VERSION-slim"]
    assert re.findall(r"^make .*", after, re.MULTILINE) == ["make sign"]


@pytest.mark.system
@pytest.mark.parametrize(("tag", "code"), [(f"v{project_version()}", 0), ("v0.0.1", 1)], ids=["own", "other"])
def test_the_release_workflow_accepts_only_the_tag_of_the_programs_version(
    tmp_path: Path, tag: str, code: int
) -> None:
    """The first step also turns the repository's name into lower case, as registries require."""
    naming, checking, *_ = (step["run"] for step in STEPS if "run" in step)
    variables = {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "GITHUB_ENV": str(tmp_path / "variables"),
        "GITHUB_REF_NAME": tag,
        "GITHUB_REPOSITORY": "Team/Bao-Backup",
        "REGISTRY": "registry.example",
    }
    subprocess.run(["bash", "-ec", naming], env=variables, check=True)
    written = dict(line.split("=") for line in (tmp_path / "variables").read_text().splitlines())
    assert written["REPOSITORY"] == REPOSITORY
    done = subprocess.run(["bash", "-ec", checking], cwd=ROOT, env=variables | written, check=False)
    assert done.returncode == code
