"""The stores that contenders write to and read from: how each one is told of them, and what is in them."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol
from urllib.parse import quote
from xml.etree import ElementTree as ET

from tests.harness.storage.azurite import ACCOUNT, KEY, Azurite
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.minio import ROOT, Minio
from tests.harness.storage.s3 import NAMESPACE

from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.storage.providers import Provider
from bench.plan import MIB

#: All upload with the product's defaults, where a peer can be told so: parts of 10 MiB, three at once.
PART = 10
AT_ONCE = 3


class Place(Protocol):
    """A store."""

    def target(self) -> Target:
        """As ours is told of it."""
        ...

    @property
    def credentials(self) -> Mapping[str, str]:
        """Variables with which ours comes to it."""
        ...

    def sizes(self) -> dict[str, int]:
        """All that is in it: bytes by key."""
        ...

    def empty(self) -> None:
        """Remove all that is in it."""
        ...


@dataclass(frozen=True)
class Bucket:
    """A bucket of a MinIO over TLS. `flags`, `path` and `variables` are for rclone, which reads no file."""

    minio: Minio
    bucket: str
    #: MinIO's, or that of a proxy in front of it.
    url: str

    def target(self) -> Target:
        return Target(
            bucket=self.bucket,
            endpoint=self.url,
            use_path_style=True,
            part_size=PART * MIB,
            concurrency=AT_ONCE,
        )

    @property
    def credentials(self) -> Mapping[str, str]:
        keys = {"AWS_ACCESS_KEY_ID": ROOT.access_key, "AWS_SECRET_ACCESS_KEY": ROOT.secret_key}
        return keys | {"AWS_CA_BUNDLE": str(self.minio.ca_file)}

    @property
    def flags(self) -> tuple[str, ...]:
        size, count = ("--s3-chunk-size", f"{PART}M"), ("--s3-upload-concurrency", f"{AT_ONCE}")
        return (*size, *count, "--s3-no-check-bucket")

    def path(self, key: str) -> str:
        return f":s3:{self.bucket}/{key}"

    @property
    def variables(self) -> Mapping[str, str]:
        return {
            "RCLONE_CONFIG": "/dev/null",
            "RCLONE_CA_CERT": str(self.minio.ca_file),
            "AWS_CA_BUNDLE": "",  # rclone does not start with one
            "RCLONE_S3_PROVIDER": "Minio",
            "RCLONE_S3_ENDPOINT": self.url,
            "RCLONE_S3_ACCESS_KEY_ID": ROOT.access_key,
            "RCLONE_S3_SECRET_ACCESS_KEY": ROOT.secret_key,
        }

    def sizes(self) -> dict[str, int]:
        listing = self.minio.root.call_api("GET", f"/{self.bucket}", {"list-type": "2"}).body
        return {
            each.findtext("s3:Key", "", NAMESPACE): int(each.findtext("s3:Size", "0", NAMESPACE))
            for each in ET.fromstring(listing).findall("s3:Contents", NAMESPACE)
        }

    def end_of(self, key: str) -> bytes:
        """The last four bytes of an object."""
        return self.minio.root.call_api("GET", f"/{self.bucket}/{key}", headers={"range": "bytes=-4"}).body

    def empty(self) -> None:
        for key in self.sizes():
            self.minio.root.call_api("DELETE", f"/{self.bucket}/{key}")


@dataclass(frozen=True)
class GoogleBucket:
    """A bucket of a fake-gcs-server, which keeps all of it in memory, and asks nobody who he is.

    With each part it reads the whole object again: large objects take long.
    """

    gcs: FakeGcs
    bucket: str
    #: The key of a service account: ours signs its tokens with one, even if nobody checks them.
    key_file: Path

    def target(self) -> Target:
        return Target(provider=Provider.GCS, bucket=self.bucket, endpoint=self.gcs.url)

    @property
    def credentials(self) -> Mapping[str, str]:
        return {"GOOGLE_APPLICATION_CREDENTIALS": str(self.key_file)}

    def sizes(self) -> dict[str, int]:
        return {key: self._size(key) for key in self.gcs.keys_in(self.bucket)}

    def empty(self) -> None:
        self.gcs.empty_bucket(self.bucket)

    def _size(self, key: str) -> int:
        about = self.gcs.call_api("GET", f"/storage/v1/b/{self.bucket}/o/{quote(key, safe='')}").body
        return int(json.loads(about)["size"])


@dataclass(frozen=True)
class Container:
    """A container of an Azurite."""

    azurite: Azurite
    container: str

    def target(self) -> Target:
        return Target(
            provider=Provider.AZURE,
            bucket=self.container,
            endpoint=self.azurite.url,
            part_size=PART * MIB,
            concurrency=AT_ONCE,
            azure=AzureOptions(storage_account=ACCOUNT),
        )

    @property
    def credentials(self) -> Mapping[str, str]:
        return {"AZURE_STORAGE_KEY": KEY}

    def sizes(self) -> dict[str, int]:
        return {key: self._size(key) for key in self.azurite.root.keys_in(self.container)}

    def empty(self) -> None:
        for key in self.sizes():
            self.azurite.root.call_api("DELETE", f"/{self.container}/{key}")

    def _size(self, key: str) -> int:
        return int(self.azurite.root.call_api("HEAD", f"/{self.container}/{key}").headers["content-length"])


@dataclass(frozen=True)
class Folder:
    """A folder of this machine."""

    folder: Path

    def __post_init__(self) -> None:
        """Both contenders want it to be there."""
        self.folder.mkdir(exist_ok=True)

    def target(self) -> Target:
        return Target(provider=Provider.FILE, path=str(self.folder))

    @property
    def credentials(self) -> Mapping[str, str]:
        return {}

    def sizes(self) -> dict[str, int]:
        files = (file for file in self.folder.rglob("*") if file.is_file())
        return {str(file.relative_to(self.folder)): file.stat().st_size for file in files}

    def end_of(self, key: str) -> bytes:
        """The last four bytes of a file."""
        with (self.folder / key).open("rb") as file:
            file.seek(-4, os.SEEK_END)
            return file.read()

    def empty(self) -> None:
        for each in self.folder.iterdir():
            shutil.rmtree(each)
