"""Measures a run's peak memory: by snapshot size, by store, and with a cloud identity."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from bench.archives import Shape
from bench.comparison import PEAK_LIMIT, peaks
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

#: The memory limit of a run with a cloud identity, in MiB.
IDENTITY_LIMIT = 130

MEMORY = """\
Peak memory of a run with static keys, on a snapshot that is replayed over TLS. S3 is MinIO over TLS. GCS and
Azure are fake-gcs-server and Azurite, without TLS. An upload holds up to three parts of 10 MiB, and fewer
if the store keeps up, so peaks can differ by a whole part. Rounds: {runs}."""
IDENTITIES = "Such a run loads the vendor's library. The identity services are stand-ins. Rounds: {runs}."


def memory(stage: Stage, plan: Plan) -> Section:
    """Measure several backups into S3, one into each of the slow emulators, and a large one into S3."""
    small, large = plan.memory
    key = stage.folder / "credentials.json"
    key.write_text(AccountKey().file, encoding="utf-8")
    with _emulators(stage, None) as (google, azure):
        emulated = {"GCS": GoogleBucket(google, BUCKET, key), "Azure": azure}
        rows = _peaks(stage, small, {"S3": stage.target, **emulated}, PEAK_LIMIT, plan.runs)
    rows += _peaks(stage, large, {"S3": stage.target}, PEAK_LIMIT, 1)
    summary = (
        f"With static keys, a backup of {size_in_words(small)} into S3 over TLS needs {rows[0].ours} "
        f"of memory. One of {size_in_words(large)} needed {rows[-1].ours}."
    )
    return Section("Memory", MEMORY.format(runs=plan.runs), rows, summary=summary)


def _peaks(stage: Stage, size: int, places: Mapping[str, Place], limit: float, runs: int) -> list[Row]:
    """Return a row of peak memory for each store. The first store gets `runs` backups, and the others one."""
    archive, rows = stage.archive(Shape(size)), []
    with stage.replay(archive) as server:
        source = stage.source(server)
        for name, place in places.items():
            usages = [stage.back_up(source, archive.size, place) for _ in range(1 if rows else runs)]
            rows.append(peaks(f"{name}, {size_in_words(size)}", usages, limit))
    return rows


@contextmanager
def _emulators(stage: Stage, authority: Authority | None) -> Iterator[tuple[FakeGcs, Container]]:
    """Start the GCS and Azure emulators. With `authority`, Azurite uses TLS and accepts tokens."""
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
    """A store whose credentials are replaced by the environment variables of a cloud identity."""

    place: Place
    credentials: Mapping[str, str]

    def __getattr__(self, name: str) -> Any:
        return getattr(self.place, name)


def identities(stage: Stage, plan: Plan) -> Section:
    """Measure the peak memory of backups with an identity of each cloud."""
    with _with_identities(stage) as places:
        rows = _peaks(stage, plan.memory[0], places, IDENTITY_LIMIT, plan.runs)
    summary = f"With an identity of AWS, it needs {rows[0].ours}."
    return Section("Memory with a cloud identity", IDENTITIES.format(runs=plan.runs), rows, summary=summary)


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
