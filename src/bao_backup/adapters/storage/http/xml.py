"""Reads XML answers without their namespaces, because these differ between stores."""

from __future__ import annotations

from xml.etree import ElementTree as ET


def read_xml(body: bytes) -> ET.Element:
    """Parse an answer and drop its namespaces. An empty answer gives an empty element.

    Raises ValueError if it is not XML, or a web page.
    """
    if not body.strip():
        return ET.Element("Nothing")
    try:
        # expat limits the expansion of entities since 2.4.
        root = ET.fromstring(body)  # noqa: S314
    except ET.ParseError as error:
        raise ValueError(f"the response is not XML ({error})") from error
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
    if root.tag.lower() == "html":
        raise ValueError("the response is an HTML page")
    return root
