"""The page of all fields matches the structs."""

from __future__ import annotations

from tests.project.fields import PAGE, page


def test_the_page_is_up_to_date() -> None:
    """`make manifests` writes it after a change of a field or a rule."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"


def test_a_rule_stands_beside_its_field() -> None:
    """The sentence of the reader's error and of the CRD."""
    lines = [line for line in page().splitlines() if line.startswith("| `target.s3.stsEndpoint`")]
    assert len(lines) == 1
    assert "an https URL." in lines[0]
