"""`disable_upsert` is turned on while transit keys are restored, and is reset afterwards."""

import json
import os
import signal
import subprocess
import sys
from functools import partial

import pytest
from tests.harness.http_server import HANG_UP, json_response
from tests.harness.process import SLOWER
from tests.servers.secrets.test_transit import JSON, RIGHTS, TEXT, decrypts, delete, encrypt

pytestmark = pytest.mark.servers

WHOLE = ("cards/", "-r", "--enable")


def fill(site, config=None, engine="cards"):
    """Create two transit keys, take a backup, and return name -> ciphertext."""
    site.call_api("PUT", f"sys/mounts/{engine}", {"type": "transit"})
    old = {name: encrypt(site, name) for name in ("a", "b")}
    if config is not None:
        site.call_api("PUT", f"{engine}/config/keys", {"disable_upsert": config})
    site.back_up()
    return old


def is_closed(site):
    """Return whether `disable_upsert` is on."""
    return site.read("cards/config/keys")["disable_upsert"]


def assert_restored(site, old, *, closed=False):
    """Assert that the keys decrypt, the flag has the expected value, and no marker is left."""
    assert all(decrypts(site, name, ciphertext) for name, ciphertext in old.items())
    assert is_closed(site) == closed
    assert site.status("LIST", "cubbyhole/bao-backup") == 404


@pytest.mark.parametrize("config", [None, False, True])
def test_an_encrypt_request_during_the_restore_cannot_create_a_new_transit_key(site, config):
    """A client encrypts just before each key is written, in a new engine and in one that lost its keys."""
    old = fill(site, config)
    statuses = []

    def application(request, forward):
        if "/restore/" in request.path:
            path = f"cards/encrypt/{request.path.rpartition('/')[2]}"
            statuses.append(site.status("PUT", path, {"plaintext": TEXT}))
        return forward()

    with site.proxy(application) as proxy:
        site.call_api("DELETE", "sys/mounts/cards")
        plan = site.restore(*WHOLE, "--dry-run", *JSON)
        assert "briefly open to clients" in json.loads(plan.out)["warnings"][0]
        assert site.status("LIST", "cubbyhole/bao-backup") == 404
        done = site.restore(*WHOLE, to=proxy.url)
        assert done.code == 0, done.err
        assert_restored(site, old, closed=bool(config))
        for name in old:
            delete(site, name)
        done = site.restore("cards/keys/", "-r", to=proxy.url)
    assert (done.code, "warning" in done.err) == (0, False), done.err
    assert_restored(site, old, closed=bool(config))
    assert statuses == [400] * 4


def test_a_second_run_resets_disable_upsert_after_a_kill_or_ctrl_c(site):
    """`secrets restore` turns this flag on while it writes transit keys.

    The first run is killed after five of its six writes in turn. In a further case, it gets Ctrl-C once the
    flag is set.
    """
    old = fill(site)
    files = ("--token-file", site.token, "--unseal-keys", site.keys)
    command = [sys.executable, "-m", "bao_backup", "secrets", "restore", site.snapshot, *WHOLE, *files]

    def stop(last, sign, sent, running, request, forward):
        response = forward()
        sent.append(request.path)
        if sent[last - 1 : last] == [request.path]:
            os.kill(running[0].pid, sign)
        return response

    for last, sign in [*((last, signal.SIGKILL) for last in (1, 2, 3, 5, 6)), (3, signal.SIGINT)]:
        site.call_api("DELETE", "sys/mounts/cards")
        running = []
        with site.proxy(partial(stop, last, sign, [], running)) as proxy:
            running.append(subprocess.Popen([*command, "--to", proxy.url, "--yes"], stderr=subprocess.PIPE))
            stderr = running[0].communicate(timeout=100 * SLOWER)[1].decode()
        assert running[0].returncode != 0, stderr
        if last in (3, 5):
            assert is_closed(site)
        assert ("disable_upsert is still enabled" in stderr) == (sign == signal.SIGINT), stderr
        again = site.restore(*WHOLE)
        assert again.code == 0, again.err
        assert ("an interrupted restore left disable_upsert enabled" in again.err) == (last in (3, 5))
        assert_restored(site, old)


def test_disable_upsert_stays_on_after_a_failed_key_until_the_same_token_finishes(site):
    """The server refuses a transit key after `secrets restore` has turned the flag on.

    The response to setting the flag is lost too. Neither restoring a single key nor a run with another token
    turns the flag off.
    """
    old = fill(site)
    site.call_api("DELETE", "sys/mounts/cards")

    def fail(request, forward):
        if request.path.endswith("/restore/b"):
            return json_response(400, {"errors": ["no"]})
        response = forward()
        return HANG_UP if request.path.endswith("/config/keys") else response

    with site.proxy(fail) as proxy:
        failed = site.restore(*WHOLE, to=proxy.url)
    assert (failed.code, "disable_upsert is still enabled" in failed.err) == (1, True), failed.err
    assert site.restore("cards/keys/a").code == 0
    site.use_token(RIGHTS)
    other = site.restore("cards/", "-r")
    assert (other.code, "bao write cards/config/keys disable_upsert=false" in other.err) == (0, True)
    assert is_closed(site)
    site.token.write_text(site.cluster.root_token)
    assert site.restore(*WHOLE).code == 0
    assert_restored(site, old)


def test_restore_does_not_warn_of_an_unreadable_disable_upsert_that_was_on_in_the_backup(site):
    """A restore of transit keys relies on the backup's `disable_upsert` if its token cannot read the flag."""
    old = fill(site, config=True)
    delete(site, "a")
    site.use_token({path: RIGHTS[path] for path in ("cards/keys/*", "cards/restore/*")})
    done = site.restore("cards/keys/", "-r")
    assert (done.code, "disable_upsert" in done.err) == (0, False), done.err
    assert_restored(site, old, closed=True)


def test_a_token_that_cannot_set_disable_upsert_gets_a_warning_and_still_restores(site):
    """If a client creates one of the transit keys during `secrets restore`, this run and the next exit 1."""
    old = fill(site)
    for name in old:
        delete(site, name)
    site.use_token({path: RIGHTS[path] for path in ("cards/keys/*", "cards/restore/*")})

    def application(request, forward):
        if request.path.endswith("/restore/b"):
            site.call_api("PUT", "cards/keys/b", {"type": "aes128-gcm96"})
        return forward()

    with site.proxy(application) as proxy:
        first = site.restore("cards/", "-r", to=proxy.url)
    assert "the token lacks read on cards/config/keys, update on cards/config/keys" in first.err
    assert decrypts(site, "a", old["a"])
    for run in (first, site.restore("cards/", "-r")):
        assert (run.code, "--into cards/keys/b-restored" in run.err) == (1, True), run.err
    delete(site, "b")
    assert site.restore("cards/", "-r").code == 0
    assert_restored(site, old)
