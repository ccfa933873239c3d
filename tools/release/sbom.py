"""Writes a CycloneDX SBOM for each image, and for the Debian package of this machine's architecture.

python -m tools.release.sbom FOLDER    needs the libraries of requirements/release.lock

An image's SBOM lists its Python libraries, but not its base. The package's also lists the conda packages of
its Python, since apt does not patch them.
"""

import json
import subprocess
import sys
from pathlib import Path

from cyclonedx.model import HashAlgorithm, HashType
from cyclonedx.model.bom import Bom
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.output.json import JsonV1Dot6
from packageurl import PackageURL

from tools import ROOT, conda
from tools.release import bundled_python, project_version


def libraries_of(lock: str) -> Bom:
    """Return the SBOM of the project with the libraries in one of the lock files."""
    command = [sys.executable, "-W", "ignore", "-m", "cyclonedx_py", "requirements"]
    command += ["--pyproject", "pyproject.toml", "--short-PURLs", f"requirements/{lock}"]
    listed = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    return Bom.from_json(json.loads(listed))


def component_of(package: conda.Pin) -> Component:
    """Describe a conda package. Source: the type "conda" in the package URL specification."""
    qualifiers = {
        "build": package.build,
        "channel": conda.CHANNEL,
        "subdir": package.subdir,
        "type": package.file.removeprefix(f"{package.stem}."),
    }
    purl = PackageURL(type="conda", name=package.name, version=package.version, qualifiers=qualifiers)
    return Component(
        type=ComponentType.LIBRARY,
        bom_ref=str(purl),
        name=package.name,
        version=package.version,
        purl=purl,
        hashes=[HashType(alg=HashAlgorithm.SHA_256, content=package.sha256)],
    )


def write(sbom: Bom, file: Path) -> None:
    """Write an SBOM in which the project depends on every component. Equal SBOMs give equal files."""
    sbom.register_dependency(sbom.metadata.component, sbom.components)
    sbom.serial_number = sbom.metadata.timestamp = None
    file.write_text(JsonV1Dot6(sbom).output_as_string(indent=2), encoding="utf-8")


def main(folder: Path) -> None:
    """Write the three files."""
    folder.mkdir(parents=True, exist_ok=True)
    write(libraries_of("run.lock"), folder / "bao-backup.cdx.json")
    write(libraries_of("executor.lock"), folder / "bao-backup-slim.cdx.json")

    architecture = bundled_python.own_architecture()
    of_package = libraries_of("run.lock")
    of_package.components.update(map(component_of, conda.pins(bundled_python.lock_of(architecture))))
    write(of_package, folder / f"bao-backup_{project_version()}_{architecture}.deb.cdx.json")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
