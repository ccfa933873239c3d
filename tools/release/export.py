"""Finds the images of a manifest list that was exported as an OCI layout.

https://github.com/opencontainers/image-spec/blob/v1.1.0/image-layout.md
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Image:
    """The image for one platform, with its layers from the base upwards."""

    platform: str
    layers: list[Path]


def normalized(platform: str) -> str:
    """Return a platform such as "linux/arm64/v8" without the variant that arm64 has by default."""
    return "linux/arm64" if platform == "linux/arm64/v8" else platform


def read_images(export: Path) -> list[Image]:
    """Return the images in the export's folder."""
    return list(_images_of(_read_json(export / "index.json"), export))


def _images_of(index: dict[str, Any], export: Path) -> Iterator[Image]:
    for descriptor in index["manifests"]:
        manifest = _read_json(_blob(descriptor, export))
        # OCI's and Docker's formats have different media types, but the same fields.
        if "manifests" in manifest:
            yield from _images_of(manifest, export)
        else:
            layers = [_blob(layer, export) for layer in manifest["layers"]]
            yield Image(_platform(descriptor), layers)


def _platform(descriptor: dict[str, Any]) -> str:
    """Return the platform by which a client picks this image from the list."""
    platform = descriptor.get("platform", {})
    parts = [platform[field] for field in ("os", "architecture", "variant") if platform.get(field)]
    return normalized("/".join(parts)) or "unknown"


def _blob(descriptor: dict[str, Any], export: Path) -> Path:
    algorithm, _, digest = descriptor["digest"].partition(":")
    return export / "blobs" / algorithm / digest


def _read_json(file: Path) -> Any:
    return json.loads(file.read_bytes())
