"""The reference page of fields matches the structs and the CRDs."""

import re

import pytest
import yaml
from tests.project.tree import ROOT
from tools.pages.fields import PAGE, page


def test_the_fields_page_equals_the_page_generated_from_the_structs() -> None:
    """After changing a field or a rule, run `make manifests` to regenerate the page."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"


def rows_of(kind):
    """Return the type, default and meaning that the page gives for each field of `kind`, by full path."""
    found = {}
    for section in PAGE.read_text(encoding="utf-8").split("\n## "):
        if section.startswith(kind):
            parent = section.split("`")[1]
            for path, *cells in re.findall(r"^\| `(.+?)` \| (.*) \| (.*) \| (.*) \|$", section, re.MULTILINE):
                found[f"{parent}.{path}"] = cells
    return found


def paths_in(schema, path):
    """Yield the paths of all fields below a schema."""
    for name, inner in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from paths_in(inner, f"{path}.{name}")
    if "items" in schema:
        yield from paths_in(schema["items"], f"{path}[]")


@pytest.mark.parametrize(
    "file", sorted((ROOT / "deploy/crds").glob("*openbao*.yaml")), ids=lambda file: file.stem
)
def test_the_fields_page_documents_exactly_the_fields_of_the_crd(file):
    """A field has its own row, or is covered by a parent's row: a Secret, or a part described elsewhere."""
    crd = yaml.safe_load(file.read_text(encoding="utf-8"))["spec"]
    rows, of_cluster = rows_of(crd["names"]["kind"]), rows_of("OpenBaoCluster")
    for path, (kind, _, _) in list(rows.items()):
        if kind.startswith("as "):
            model = kind.split("`")[1]
            below = (name for name in of_cluster if name.startswith(f"{model}."))
            rows |= {path + name.removeprefix(model): of_cluster[name] for name in below}
    documented = {*rows, *(f"{path}.name" for path, cells in rows.items() if cells[0] == "Secret")}
    spec = crd["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    # The CRD declares an `encryption` beside each target only to refuse it.
    declared = {
        path for path in paths_in(spec, "spec") if not re.search(r"(?<!\.target)\.encryption\b", path)
    }
    assert documented == declared - {"spec.backup", "spec.connection"}
    assert [path for path, cells in rows.items() if not all(cells)] == []


@pytest.mark.parametrize(
    ("path", "kind", "default"),
    [
        ("schedule", "schedule", "required"),
        ("retention.maxAge", "duration", "no limit"),
        ("retention.minKeep", "integer, 0 or more", "1"),
        ("secondaryTargets[].fallback", "boolean", "false"),
        ("retention", "object", "forever"),
        ("auth.mountPath", "string", "jwt-operator for jwt, else the method's name"),
        ("target.provider", "`s3`, `gcs`, `azure`, `file`", "s3"),
        ("target.s3.sse", "`AES256`, `aws:kms`, `aws:kms:dsse`", "none"),
    ],
)
def test_the_fields_page_shows_types_and_defaults_of_sample_fields_in_plain_words(path, kind, default):
    """A string's length limit must not appear as a range, and the refused choice SSE-C is not listed."""
    assert rows_of("OpenBaoCluster")[f"spec.backup.{path}"][:2] == [kind, default]
