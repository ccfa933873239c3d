"""Run settings as environment variables."""

from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.names import backup_key, cluster_prefix
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.provider_options import Encryption, S3Options
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.run.environment import from_environment, to_environment
from bao_backup.core.run.settings import ExpectedRetention, RunSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import MIB, CredentialFiles, LockMode

SLOT = datetime(2026, 11, 22, 2, tzinfo=UTC)

words = st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=20)
names = st.from_regex(r"[a-z0-9]([-a-z0-9]{0,10}[a-z0-9])?", fullmatch=True)
kinds = st.sampled_from(["", "pre-upgrade", "weekly"])
prefixes = st.sampled_from(["", "a", "/a/b/", "über/uns"])
classes = {
    "max_count": st.integers(0, 99),
    "max_age": st.none() | st.timedeltas(min_value=timedelta(seconds=1), max_value=timedelta(days=9999)),
    "keep_daily": st.integers(0, 99),
    "min_keep": st.integers(0, 9),
}
policies = st.builds(RetentionPolicy, pre_upgrade=st.none() | st.builds(ClassPolicy, **classes), **classes)
expectations = st.builds(ExpectedRetention, policy=policies, schedule=words, time_zone=words)
auths = st.builds(
    Auth,
    method=st.sampled_from(AuthMethod),
    mount_path=words,
    role=words,
    audience=words,
    file=words,
)
connections = st.builds(
    ConnectionSpec,
    addresses=st.lists(words.filter(bool), min_size=1, max_size=3).map(tuple),
    ca_file=words,
    client_cert_file=words,
    client_key_file=words,
    server_name=words,
    allow_insecure=st.booleans(),
)
baos = st.builds(
    ServerAccess,
    connection=connections,
    auth=auths,
    connect_seconds=st.floats(0.1, 100),
    stall_seconds=st.floats(0.1, 100),
)
buckets = {
    "bucket": words,
    "endpoint": words,
    "region": words,
    "path_prefix": prefixes,
    "use_path_style": st.booleans(),
    "insecure_skip_verify": st.booleans(),
    "role_arn": words,
    "storage_class": words,
    "tags": st.dictionaries(words, words, max_size=2),
    "metadata": st.dictionaries(words, words, max_size=2),
    "object_lock": st.none() | st.builds(ObjectLock, mode=st.sampled_from(LockMode), days=st.integers(1, 9)),
    "part_size": st.integers(5 * MIB, 5 * 1024 * MIB),
    "concurrency": st.integers(1, 10),
    "max_bytes_per_second": st.none() | st.integers(64 * 1024, 2**40),
    "s3": st.none() | st.builds(S3Options, sse=st.none() | st.sampled_from(Encryption), kms_key_id=words),
}
folders = st.builds(Target, provider=st.just(Provider.FILE), path=words, path_prefix=prefixes)
targets = st.builds(Target, **buckets) | folders
files = st.builds(CredentialFiles, folder=words, role_token=words)


@st.composite
def runs(draw: st.DrawFn) -> RunSettings:
    """Draw valid settings of a run."""
    namespace, name, target = draw(names), draw(names), draw(targets)
    kind = draw(kinds)
    key = backup_key(cluster_prefix(target.path_prefix, namespace, name), SLOT, "0123abcd", kind)
    return RunSettings(
        namespace=namespace,
        name=name,
        uid=draw(words),
        kind=kind,
        key=draw(st.sampled_from(["", key])),
        slot=draw(st.none() | st.just(SLOT)),
        trigger=draw(st.sampled_from(Trigger)),
        number=draw(st.integers(1, 50)),
        retried_until=draw(st.none() | st.just(SLOT)),
        fallback=draw(words),
        prune_folder=draw(words),
        expected_retention=draw(st.none() | expectations),
        bao=draw(baos),
        target=target,
        credentials=draw(files),
        verify=draw(st.sampled_from(VerifyLevel)),
        retention=draw(st.none() | policies),
        deadline_seconds=draw(st.floats(1, 1e6)),
    )


@given(runs())
def test_any_run_settings_survive_a_round_trip_through_environment_variables(settings: RunSettings) -> None:
    """The values contain no NUL, so they can be passed to a process."""
    variables = to_environment(settings)
    assert not [value for value in variables.values() if "\0" in value]
    assert from_environment(variables) == settings
