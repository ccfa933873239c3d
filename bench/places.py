"""The stores that contenders use: the settings to reach each store, and helpers to list and empty it."""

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

#: Uploads use bao-backup's defaults, as do peers that can be configured: three 10 MiB parts at a time.
PART = 10
AT_ONCE = 3


class Place(Protocol):
    """A store."""

    def target(self) -> Target:
        """Return the store as a target of bao-backup."""
        ...

    @property
    def credentials(self) -> Mapping[str, str]:
        """The environment variables with which bao-backup authenticates to the store."""
        ...

    def sizes(self) -> dict[str, int]:
        """Return the size of each object in bytes, by key."""
        ...

    def empty(self) -> None:
        """Delete all objects."""
        ...


@dataclass(frozen=True)
class Bucket:
    """A MinIO bucket over TLS. `part_flags`, `path` and `variables` configure rclone without a file."""

    minio: Minio
    bucket: str
    #: The URL of MinIO, or of a proxy in front of it.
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
    def part_flags(self) -> tuple[str, ...]:
        return "--s3-chunk-size", f"{PART}M", "--s3-upload-concurrency", f"{AT_ONCE}"

    def path(self, key: str) -> str:
        return f":s3:{self.bucket}/{key}"

    @property
    def variables(self) -> Mapping[str, str]:
        return {
            "RCLONE_CONFIG": "/dev/null",
            "RCLONE_CA_CERT": str(self.minio.ca_file),
            "AWS_CA_BUNDLE": "",  # rclone fails to start if this is set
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
        """Return the last four bytes of an object."""
        return self.minio.root.call_api("GET", f"/{self.bucket}/{key}", headers={"range": "bytes=-4"}).body

    def empty(self) -> None:
        for key in self.sizes():
            self.minio.root.call_api("DELETE", f"/{self.bucket}/{key}")


@dataclass(frozen=True)
class GoogleBucket:
    """A bucket of fake-gcs-server, which keeps all objects in memory and does not authenticate clients.

    The server rereads the whole object for each uploaded part, so large objects are slow.
    """

    gcs: FakeGcs
    bucket: str
    #: A service account key. bao-backup needs one to sign its tokens, although the server ignores them.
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
    """An Azurite container."""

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
    """A local folder."""

    folder: Path

    def __post_init__(self) -> None:
        """Create the folder, because both contenders require it to exist."""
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
        """Return the last four bytes of a file."""
        with (self.folder / key).open("rb") as file:
            file.seek(-4, os.SEEK_END)
            return file.read()

    def empty(self) -> None:
        for each in self.folder.iterdir():
            shutil.rmtree(each)
