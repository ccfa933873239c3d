"""Commands that read many backups end although the store stops responding after the listing."""

import signal
from contextlib import ExitStack

import pytest
from tests.cli.world import TIMEOUT, World, finish, plain_environment, start
from tests.harness.proxies.calls import CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import ROOT

from bao_backup.core.catalog.names import receipt_key

pytestmark = [pytest.mark.servers, pytest.mark.thorough]

COMMANDS = {
    "verify": ("verify", "--all"),
    "scrub": ("scrub",),
    "copy": ("copy", "--into", "SECOND"),
    "history": ("secrets", "history", "secret/", "--unseal-keys", "KEYS"),
}


@pytest.fixture
def start_hanging(tmp_path, minio, bucket):
    """A function that starts a command, and returns once it waits for the receipt of this day's backup."""
    world = World(tmp_path)
    keys = {day: world.add(day) for day in range(1, 7)}
    for key in world.files():
        minio.root.call_api("PUT", f"/{bucket}/{key}", body=(world.target / key).read_bytes())
    (tmp_path / "second").mkdir()
    (tmp_path / "keys").write_text("00" * 32)
    values = {"SECOND": (tmp_path / "second").as_uri(), "KEYS": str(tmp_path / "keys")}
    variables = {"AWS_ACCESS_KEY_ID": ROOT.access_key, "AWS_SECRET_ACCESS_KEY": ROOT.secret_key}
    with ExitStack() as stack:
        proxy = stack.enter_context(FaultyProxy(minio.url))

        def run(name, day, *options, **backup):
            proxy.set(CallFault(CallFaultKind.HOLD, suffix=receipt_key(keys[day])[-30:], times=None))
            target = {"bucket": bucket, "endpoint": proxy.url, "usePathStyle": True}
            world.configure(world.document(target=target | {"requestTimeoutSeconds": 3600}, **backup))
            words = [values.get(word, word) for word in COMMANDS[name]]
            environment = plain_environment(**variables)
            process = start(*words, "--config", str(world.config), *options, environment=environment)
            stack.callback(stack.enter_context(process).kill)
            assert proxy.reached.wait(TIMEOUT)
            return process

        yield run


@pytest.mark.parametrize(("name", "day"), [("verify", 6), ("verify", 3), ("copy", 3), ("history", 3)])
def test_a_command_without_progress_ends_after_the_documents_deadline(start_hanging, name, day):
    answer = finish(start_hanging(name, day, activeDeadlineSeconds=10))
    assert (answer.code, "DeadlineExceeded" in answer.err) == (7, True), answer.err


@pytest.mark.parametrize(("name", "day"), [("verify", 6), ("verify", 3), ("scrub", 6), ("history", 3)])
def test_ctrl_c_ends_a_command_that_has_nothing_to_clean_up_before_the_grace_period(start_hanging, name, day):
    process = start_hanging(name, day)
    process.send_signal(signal.SIGINT)
    process.wait(12)
    assert finish(process).code in (7, -signal.SIGINT)
