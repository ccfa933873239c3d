"""The executor's imports: a run in a Job must not load what it does not use."""

import json
import subprocess
import sys
from importlib.util import find_spec

import pyrage
import pytest
from msgspec.structs import replace
from tests.cli.world import World, finish, plain_environment, start
from tests.contracts.storage.stores import s3_credentials
from tests.core.snapshot.archives import GENUINE
from tests.harness.modules import DECRYPTING, KEY_SERVICE_LIBRARIES, ModuleRecorder
from tests.harness.process import SLOWER

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.keys.ed25519 import generate_key
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.restore import settings as of_restore
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.environment import to_environment
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider

LIBRARIES = {"azure.core", "botocore", "cryptography", "google.auth", "requests"}
#: Modules that a run does not need if it is configured by environment variables.
UNUSED = {
    *LIBRARIES,
    *DECRYPTING,
    *KEY_SERVICE_LIBRARIES,
    "asyncio",
    "bao_backup.adapters.devserver",
    "bao_backup.adapters.local",
    "bao_backup.adapters.storage.azure.open",
    "bao_backup.adapters.storage.azure.identity",
    "bao_backup.adapters.storage.gcs.open",
    "bao_backup.adapters.storage.gcs.identity",
    "bao_backup.adapters.storage.s3.token_services",
    "bao_backup.core.drill",
    "bao_backup.core.secrets",
    "bao_backup.core.schedule.cron",
    "bao_backup.core.documents.cluster",
    "bao_backup.core.documents.schema.parsing",
    "cronsim",
    "difflib",
    "prometheus_client",
    "rich",
    "sqlite3",
    "yaml",
    "zoneinfo",
}
#: Adds the modules that are only needed to restore, to check, or to read stored backups.
UNUSED_BY_BACKUPS = {
    *UNUSED,
    "bao_backup.adapters.openbao.restore",
    "bao_backup.core.check",
    "bao_backup.core.errors.restore",
    "bao_backup.core.restore.compatibility",
    "bao_backup.core.restore.preconditions",
    "bao_backup.core.restore.proposal",
    "bao_backup.executor.restore",
    "bao_backup.executor.tasks",
    "bao_backup.flows.verify.reader",
    "bao_backup.flows.check",
    "bao_backup.flows.restore",
    "bao_backup.flows.secrets",
}
OPEN = """
import sys
from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target_url import parse_target_url
open_store(parse_target_url("s3://backups?region=cn-north-1"), {"accessKeyId": "a", "secretAccessKey": "b"})
open_store(parse_target_url("azure://backups?account=team"), {"accountKey": "a2V5"})
sys.exit(" ".join(sys.modules.keys() & sys.argv) or None)
"""
RUN = """
import json, sys
from bao_backup.cli.main import main
loaded_by_the_command_line = sorted(sys.modules)
code = main(sys.argv[1:])
print(json.dumps([code, sorted(sys.modules), loaded_by_the_command_line]))
"""


@pytest.fixture
def world(tmp_path):
    """A world with an empty target folder."""
    world = World(tmp_path)
    world.target.mkdir()
    return world


@pytest.fixture
def backup(world):
    """Yield the settings for a backup of a development server."""
    with DevelopmentServer(DevelopmentCluster()) as server:
        world.set_token(server.cluster.root_token)
        yield RunSettings(
            namespace="default",
            name="prod",
            bao=ServerAccess(
                connection=ConnectionSpec(addresses=(server.address,)),
                auth=Auth(method=AuthMethod.TOKEN, file=str(world.folder / "secrets/token/token")),
            ),
            target=Target(provider=Provider.FILE, path=str(world.target)),
        )


def loaded_by(command, variables):
    """Run `command` to success in a subprocess, and return the modules that it loaded."""
    done = subprocess.run(
        [sys.executable, "-c", RUN, command],
        env=plain_environment(**variables),
        capture_output=True,
        text=True,
        timeout=120 * SLOWER,
        check=True,
    )
    code, loaded, at_first = json.loads(done.stdout.splitlines()[-1])
    assert code == 0, done.stderr
    # An early Ctrl-C is handled only if no large module is imported before `main` starts.
    assert not {"click", "msgspec"} & set(at_first)
    return set(loaded)


def test_backup_and_restore_from_the_environment_import_no_unneeded_modules(world, backup):
    """The check uses a fixed list of modules, which includes the cloud SDKs, `yaml` and `rich`."""
    assert loaded_by("backup", to_environment(backup)) & (UNUSED_BY_BACKUPS | {"traceback"}) == set()
    place = of_restore.BackupLocation(target=backup.target, prefix="default/prod")
    restore = of_restore.RestoreSettings(
        namespace="default",
        name="prod",
        bao=backup.bao,
        choice=of_restore.BackupChoice(latest=True),
        source=place,
        safety=place,
    )
    assert loaded_by("restore", of_restore.to_environment(restore)) & (UNUSED | {"traceback"}) == set()
    assert any("pre-restore" in name for name in world.files())


def test_a_backup_with_retention_imports_no_unneeded_modules(world, backup):
    """The run compares its backup with an earlier one, and deletes one.

    The check uses a fixed list of modules. `traceback` is allowed here, because the thread pool imports it.
    """
    dropped, _ = world.add(0), world.add(1)
    settings = replace(backup, retention=RetentionPolicy(max_count=2))
    assert loaded_by("backup", to_environment(settings)) & UNUSED_BY_BACKUPS == set()
    assert dropped not in world.files()


def test_prove_imports_the_record_decryption_modules_but_backup_does_not(world, backup):
    """The backup uses a document, a signature, encryption, full verification and a secondary target."""
    pair, recipient = generate_key(), str(pyrage.x25519.Identity.generate().to_public())
    (world.folder / "secrets/signing").mkdir()
    (world.folder / "secrets/signing/signing.key").write_bytes(pair.private)
    (offsite := world.folder / "offsite").mkdir()
    world.spec["connection"] = {"addresses": list(backup.bao.connection.addresses)}
    world.configure(
        world.document(
            target={"provider": "file", "path": str(world.target), "encryption": {"recipients": [recipient]}},
            secondaryTargets=[{"name": "offsite", "target": {"provider": "file", "path": str(offsite)}}],
            signing={"secretRef": {"name": "signing"}},
            trustedKeys=[{"publicKey": pair.public.decode().splitlines()[1]}],
            verify="Full",
            retention={"maxCount": 1},
        )
    )
    recorder = ModuleRecorder(world.folder / "modules")
    variables = plain_environment(**recorder.variables)
    answer = finish(start("backup", "--config", str(world.config), environment=variables))
    assert answer.code == 0, answer.err
    assert list(offsite.rglob("*.snap.age"))
    assert recorder.decrypting("backup") == set()

    keys = world.folder / "keys"
    keys.write_text(json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"])
    assert finish(start("prove", str(GENUINE), "--unseal-keys", str(keys), environment=variables)).code == 0
    assert recorder.decrypting("prove") == set(DECRYPTING)


@pytest.mark.servers
def test_an_s3_backup_with_static_keys_imports_only_botocores_signer(backup, minio, bucket):
    """It signs the requests that the storage library cannot send itself."""
    settings = replace(backup, target=Target(bucket=bucket, endpoint=minio.url))
    keys = s3_credentials(minio)
    variables = {"AWS_ACCESS_KEY_ID": keys["accessKeyId"], "AWS_SECRET_ACCESS_KEY": keys["secretAccessKey"]}
    loaded = loaded_by("backup", to_environment(settings) | variables)
    assert loaded & {*LIBRARIES, "botocore.config", "botocore.credentials"} == {"botocore"}


def test_opening_an_aws_or_azure_store_with_static_keys_imports_no_cloud_sdk():
    """The test needs no server, since opening a store sends no request."""
    subprocess.run([sys.executable, "-c", OPEN, *LIBRARIES], env=plain_environment(), check=True)


def test_the_modules_listed_as_unused_all_exist():
    """The import tests assert that a run does not load these modules.

    A renamed module would never appear among the imported ones, so its check could not fail.
    """
    assert [name for name in sorted(UNUSED_BY_BACKUPS) if find_spec(name) is None] == []
