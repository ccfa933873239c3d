"""The manual's diagrams match their Graphviz sources."""

import re
from html import unescape
from pathlib import Path

import pytest
from tests.project.tree import ROOT

SOURCES = sorted((ROOT / "docs" / "images").glob("*.dot"))
LABEL = re.compile(r'\blabel="((?:[^"\\]|\\.)*)"')


@pytest.mark.parametrize("source", SOURCES, ids=lambda path: path.stem)
def test_each_svg_diagram_contains_all_labels_of_its_dot_source(source: Path) -> None:
    """After changing a source, run `make drawings` to redraw the diagram."""
    drawn = unescape(source.with_suffix(".svg").read_text(encoding="utf-8")).replace(
        "\N{NO-BREAK SPACE}", " "
    )
    labels = LABEL.findall(source.read_text(encoding="utf-8"))
    lines = [line.strip().replace(r"\"", '"') for label in labels for line in label.split(r"\n")]
    assert len(lines) > 5
    assert [line for line in lines if line not in drawn] == []
