"""Peak memory of a run: by the size of the snapshot, by store, and with a cloud identity."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from bench.archives import Shape
from bench.comparison import PEAK_LIMIT, most_memory
from bench.places import Container, GoogleBucket, Place
from bench.plan import Plan
from bench.report import Row, Section, size_in_words
from bench.stage import BUCKET, Stage
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.storage import azure_identities
from tests.harness.storage.azurite import Azurite
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey, GoogleMetadata
from tests.harness.storage.identities import Temporary, TokenService
from tests.harness.storage.minio import ROOT

#: What a run with a cloud identity may need, in MiB.
IDENTITY_LIMIT = 130

MEMORY = """\
Peak memory of a run with static keys, on a replayed snapshot. The stores are MinIO, fake-gcs-server and
Azurite."""
IDENTITIES = "Such a run loads the vendor's library. The identity services are stand-ins."


def memory(stage: Stage, plan: Plan) -> Section:
    """One backup into each store, and a large one into S3. fake-gcs-server would need minutes for that."""
    small, large = plan.memory
    key = stage.folder / "credentials.json"
    key.write_text(AccountKey().file, encoding="utf-8")
    with _emulators(stage, None) as (google, azure):
        places = {"GCS": GoogleBucket(google, BUCKET, key), "Azure": azure, "S3": stage.target}
        rows = _peaks(stage, small, places, PEAK_LIMIT)
    rows += _peaks(stage, large, {"S3": stage.target}, PEAK_LIMIT)
    summary = f"A backup of {size_in_words(large)} into S3 needs {rows[-1].ours} of memory."
    return Section("Memory", MEMORY, rows, summary=summary)


def _peaks(stage: Stage, size: int, places: Mapping[str, Place], limit: float) -> list[Row]:
    archive = stage.archive(Shape(size))
    with stage.replay(archive) as server:
        source = stage.source(server)
        return [
            most_memory(f"{name}, {size_in_words(size)}", [stage.back_up(source, archive.size, place)], limit)
            for name, place in places.items()
        ]


@contextmanager
def _emulators(stage: Stage, authority: Authority | None) -> Iterator[tuple[FakeGcs, Container]]:
    """With `authority`, Azurite has TLS and takes tokens."""
    for name in ("azurite", "gcs"):
        (stage.folder / name).mkdir()
    program = build.binary("azurite", stage.say) / build.AZURITE.program
    with (
        FakeGcs(stage.folder / "gcs", build.binary("fake-gcs-server", stage.say)) as google,
        Azurite(stage.folder / "azurite", program, authority) as azure,
    ):
        google.make_bucket(BUCKET)
        azure.root.make_container(BUCKET)
        yield google, Container(azure, BUCKET)


@dataclass(frozen=True)
class _WithIdentity:
    """A place whose credentials are the variables of an identity."""

    place: Place
    credentials: Mapping[str, str]

    def __getattr__(self, name: str) -> Any:
        return getattr(self.place, name)


def identities(stage: Stage, plan: Plan) -> Section:
    """One backup with an identity of each cloud."""
    with _with_identities(stage) as places:
        rows = _peaks(stage, plan.memory[0], places, IDENTITY_LIMIT)
    return Section("Memory with a cloud identity", IDENTITIES, rows)


@contextmanager
def _with_identities(stage: Stage) -> Iterator[dict[str, _WithIdentity]]:
    authority, token = stage.authority, stage.folder / "token"
    token.write_text("token-of-the-pod", encoding="ascii")
    with ExitStack() as stack:
        enter = stack.enter_context
        sts = enter(TokenService(lambda: Temporary(ROOT), lambda _: True, authority.server_context("sts")))
        metadata = enter(GoogleMetadata())
        entra = enter(azure_identities.Entra(authority.server_context("entra"), lambda _: True))
        google, azure = enter(_emulators(stage, authority))
        of_amazon = {
            "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/bench",
            "AWS_WEB_IDENTITY_TOKEN_FILE": str(token),
            "AWS_ENDPOINT_URL_STS": sts.url,
            "AWS_CA_BUNDLE": str(authority.ca_file),
        }
        of_azure = {
            "AZURE_AUTHORITY_HOST": entra.url,
            "AZURE_TENANT_ID": azure_identities.TENANT,
            "AZURE_CLIENT_ID": azure_identities.CLIENT,
            "AZURE_FEDERATED_TOKEN_FILE": str(token),
            "SSL_CERT_FILE": str(authority.ca_file),
        }
        of_google = {"GCE_METADATA_HOST": metadata.host}
        yield {
            "AWS (IRSA)": _WithIdentity(stage.target, of_amazon),
            "GKE": _WithIdentity(GoogleBucket(google, BUCKET, token), of_google),
            "Azure": _WithIdentity(azure, of_azure),
        }
