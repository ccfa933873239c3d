"""Restoring transit keys on real servers: the tests use the restored keys."""

import json
import re
import time
from base64 import b64decode, b64encode

import pytest
from tests.harness.openbao.server_program import OPENBAO, VAULT

pytestmark = pytest.mark.servers

TEXT = b64encode(b"card number").decode()
JSON = ("-o", "json")
RIGHTS = {
    "cards/keys/*": ["read", "list"],
    "cards/restore/*": ["update"],
    "cards/config/keys": ["read", "update"],
    "cards/cache-config": ["read", "update"],
}


def encrypt(site, name, **more):
    """Encrypt `TEXT` with a key, and return the ciphertext."""
    return site.call_api("PUT", f"cards/encrypt/{name}", {"plaintext": TEXT, **more})["data"]["ciphertext"]


def decrypts(site, name, ciphertext, **more):
    """Return whether the key decrypts the ciphertext to `TEXT`."""
    body = {"ciphertext": ciphertext, **more}
    path = f"cards/decrypt/{name}"
    return (
        site.status("PUT", path, body) == 200
        and site.call_api("PUT", path, body)["data"]["plaintext"] == TEXT
    )


def delete(site, name):
    """Allow the deletion of a key, and delete it."""
    site.call_api("PUT", f"cards/keys/{name}/config", {"deletion_allowed": True})
    site.call_api("DELETE", f"cards/keys/{name}")


def test_a_disabled_transit_engine_is_restored_with_its_key_versions_and_settings(site):
    """The token has only the documented capabilities.

    If it may not restore one of the keys, the engine is not even enabled.
    """
    site.call_api("PUT", "sys/mounts/cards", {"type": "transit"})
    keys = {
        "aes": {"auto_rotate_period": "720h"},
        "trimmed": {"type": "chacha20-poly1305"},
        "ed": {"type": "ed25519", "exportable": True},
    }
    for name, body in keys.items():
        site.call_api("PUT", f"cards/keys/{name}", body)
    old = {"aes": encrypt(site, "aes")}
    for name in ("aes", "trimmed", "trimmed"):
        site.call_api("PUT", f"cards/keys/{name}/rotate")
    site.call_api("PUT", "cards/keys/aes/config", {"min_decryption_version": 2})
    site.call_api(
        "PUT", "cards/keys/trimmed/config", {"min_decryption_version": 2, "min_encryption_version": 2}
    )
    site.call_api("PUT", "cards/keys/trimmed/trim", {"min_available_version": 2})
    old["trimmed"] = encrypt(site, "trimmed", key_version=2)
    site.call_api("PUT", "cards/config/keys", {"disable_upsert": True})
    site.call_api("PUT", "cards/cache-config", {"size": 50})
    site.read("cards/wrapping_key")
    before = {name: site.read(f"cards/keys/{name}") for name in keys}
    site.back_up()
    site.call_api("DELETE", "sys/mounts/cards")

    refused = site.restore("cards/", "-r")
    assert (refused.code, "--enable" in refused.err) == (1, True), refused.err
    enabling = {"sys/mounts": ["read"], "sys/mounts/cards": ["update"]}
    site.use_token(RIGHTS | enabling | {"cards/restore/ed": ["read"]})
    refused = site.restore("cards/", "-r", "--enable")
    assert "the token lacks update on cards/restore/ed" in refused.err
    assert "cards/" not in site.read("sys/mounts")

    site.use_token(RIGHTS | enabling | {"cards/verify/*": ["update"]})
    done = site.restore("cards/", "-r", "--enable", *JSON)
    paths = [
        "sys/mounts/cards",
        "cards/config/keys",
        "cards/cache-config",
        *(f"cards/keys/{n}" for n in keys),
    ]
    assert (done.code, done.plan) == (0, dict.fromkeys(paths, "create")), done.err
    assert "bao-backup accept" in done.err
    assert "1 record cannot be restored: the engine creates a new wrapping key" in done.err
    for name in keys:
        after = site.read(f"cards/keys/{name}")
        assert after.pop("restore_info")
        assert after == before[name]
    assert decrypts(site, "trimmed", old["trimmed"])
    assert not decrypts(site, "aes", old["aes"])
    assert site.status("GET", "cards/export/encryption-key/aes") != 200
    assert site.status("PUT", "cards/encrypt/unknown", {"plaintext": TEXT}) != 200
    again = site.restore("cards/", "-r", "--enable", *JSON)
    assert (again.code, set(again.plan.values())) == (0, {"unchanged"}), again.err
    site.call_api("PUT", "cards/keys/aes/config", {"min_decryption_version": 1})
    assert decrypts(site, "aes", old["aes"])


def test_a_key_with_a_raised_min_decryption_version_is_reported_as_changed(site):
    """`secrets restore` exits 1, and the command in its plan makes the transit key decrypt old data again."""
    site.call_api("PUT", "sys/mounts/cards", {"type": "transit"})
    old = encrypt(site, "aes")
    site.back_up()
    site.call_api("PUT", "cards/keys/aes/rotate")
    site.call_api("PUT", "cards/keys/aes/config", {"min_decryption_version": 2})

    done = site.restore("cards/keys/aes", *JSON)

    assert (done.code, done.plan["cards/keys/aes"], decrypts(site, "aes", old)) == (1, "changed", False)
    path, setting = done.notes["cards/keys/aes"].partition(" write ")[2].split()
    site.call_api("PUT", path, dict([setting.split("=")]))
    assert decrypts(site, "aes", old)
    assert site.restore("cards/keys/aes", *JSON).plan["cards/keys/aes"] == "unchanged"


def test_a_different_key_created_in_the_same_second_is_detected_by_its_hmac(site):
    """The server's transit key is another one, which was given the creation time of the backup's key.

    Without permission to verify an HMAC, the plan of `secrets restore` shows the keys as "not compared", and
    says why.
    """
    site.call_api("PUT", "sys/mounts/cards", {"type": "transit"})
    for name in ("anew", "other"):
        site.call_api("PUT", f"cards/keys/{name}", {"exportable": True, "allow_plaintext_backup": True})
    same = {"aes": {"derived": True}, "ed": {"type": "ed25519"}, "mac": {"type": "hmac", "key_size": 32}}
    for name, body in same.items():
        site.call_api("PUT", f"cards/keys/{name}", body)
    site.call_api("PUT", "cards/keys/aes/rotate")
    site.back_up()
    site.call_api("PUT", "cards/keys/aes/rotate")
    site.call_api("PUT", "cards/keys/aes/config", {"min_encryption_version": 3})
    other = json.loads(b64decode(site.read("cards/backup/other")["backup"]))
    other["policy"]["keys"]["1"]["creation_time"] = site.read("cards/keys/anew")["keys"]["1"]
    delete(site, "anew")
    site.call_api("PUT", "cards/restore/anew", {"backup": b64encode(json.dumps(other).encode()).decode()})

    site.use_token(RIGHTS | {"cards/verify/*": ["update"]})
    plan = site.restore("cards/keys/", "-r", "--dry-run", *JSON)
    assert plan.plan["cards/keys/anew"] == "changed"
    assert "a different key with this name" in plan.notes["cards/keys/anew"]
    assert [plan.plan[f"cards/keys/{name}"] for name in same] == ["unchanged"] * 3, plan.notes
    assert "not known" not in plan.out
    site.use_token(RIGHTS)
    plan = site.restore("cards/keys/", "-r", "--dry-run", *JSON)
    note = plan.notes["cards/keys/anew"]
    assert set(plan.plan.values()) == {"not compared"}
    assert ("not known" in note, "update on cards/verify/anew" in note) == (True, True)


def test_a_recreated_transit_key_is_not_replaced_even_with_overwrite(site):
    """An application recreates a deleted key with its next request.

    The suggested --into restores the old key under another name, so the data of both keys stays readable. The
    test also checks the errors for invalid paths and options.
    """
    site.call_api("PUT", "sys/mounts/cards", {"type": "transit"})
    old = {name: encrypt(site, name) for name in ("lost", "anew", "rotated")}
    site.back_up()
    delete(site, "lost")
    delete(site, "anew")
    created = site.read("cards/keys/rotated")["keys"]["1"]
    time.sleep(max(0, created + 1 - time.time()))  # this token can compare only creation seconds
    new = encrypt(site, "anew")
    site.call_api("PUT", "cards/keys/rotated/rotate")
    site.use_token(RIGHTS)

    assert site.restore("cards/keys/lost").code == 0
    plan = site.restore("cards/keys/", "-r", *JSON)
    actions = {"lost": "not compared", "anew": "changed", "rotated": "not compared"}
    assert (plan.code, plan.plan) == (1, {f"cards/keys/{name}": each for name, each in actions.items()})
    assert "--overwrite" not in plan.err
    for arguments in (("cards/keys/anew",), ("cards/", "-r"), ("cards/", "-r", "--overwrite")):
        refused = site.restore(*arguments)
        assert (refused.code, "a different key with this name" in refused.err) == (1, True), refused.err
    advice = re.search("under another name, restore (\\S+ --into [\\w/-]+)", refused.err)[1]
    assert site.restore(*advice.split()).code == 0
    assert decrypts(site, "lost", old["lost"])
    assert decrypts(site, "anew", new)
    assert decrypts(site, "anew-restored", old["anew"])

    for arguments, why in {
        "cards/keys/none": "the backup has nothing at this path",
        "cards/keys": "the path is a folder",
        "cards/keys/lost -r": "the path is not a folder",
        "cards/encrypt/lost": "in this engine, you can restore: keys/NAME",
        "cards/keys/lost --into cards/lost": "use --into cards/keys/NAME",
        "cards/keys/lost --version 1": "only KV secrets have versions",
        "cards/keys/lost --into cards/keys/a --enable": "the backup's own paths",
    }.items():
        refused = site.restore(*arguments.split())
        assert (refused.code, why in refused.err) == (1, True), refused.err


def test_keys_of_an_unknown_type_or_kdf_are_reported_and_the_other_key_is_restored(site):
    """`secrets restore` exits 1, and advises an upgrade.

    Servers store any number in these fields of a transit key, which lets the test imitate a future release.
    """
    site.call_api("PUT", "sys/mounts/cards", {"type": "transit"})
    site.call_api("PUT", "cards/keys/known", {"exportable": True, "allow_plaintext_backup": True})
    record = json.loads(b64decode(site.read("cards/backup/known")["backup"]))
    for name, fields in {"type": {"type": 99}, "kdf": {"derived": True, "kdf": 7}}.items():
        future = json.dumps(record | {"policy": record["policy"] | fields})
        site.call_api("PUT", f"cards/restore/{name}", {"backup": b64encode(future.encode()).decode()})
    site.back_up()
    site.call_api("DELETE", "sys/mounts/cards")

    done = site.restore("cards/", "-r", "--enable", *JSON)

    assert done.code == 1
    assert "is unknown; upgrade bao-backup" in done.err.splitlines()[-1]
    assert "key type 99 is unknown; upgrade bao-backup" in done.notes["cards/keys/type"]
    assert "key derivation function 7 is unknown; upgrade bao-backup" in done.notes["cards/keys/kdf"]
    assert site.call_api("LIST", "cards/keys")["data"]["keys"] == ["known"]


@pytest.mark.parametrize("site", [VAULT], indirect=True)
def test_a_key_soft_deleted_in_openbao_is_not_restored_into_vault(site, secrets_site):
    """Vault does not know the flag, so clients could use the transit key again."""
    secrets_site.call_api("PUT", "sys/mounts/cards", {"type": "transit"})
    encrypt(secrets_site, "gone")
    secrets_site.call_api("DELETE", "cards/keys/gone/soft-delete")
    secrets_site.back_up()
    secrets_site.call_api("DELETE", "sys/mounts/cards")
    site.keys.write_text(secrets_site.cluster.unseal_key)
    site.token.write_text(site.cluster.root_token)

    done = site.restore("cards/", "-r", "--enable", *JSON)

    assert (done.code, site.read("cards/keys/gone")) == (1, None)
    assert "Vault would let clients use it" in done.notes["cards/keys/gone"]


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_restoring_an_ml_dsa_key_without_cache_permission_prints_a_working_remedy(site):
    """A restored ML-DSA key works only after the engine's cache is cleared, which this token may not do."""
    site.call_api("PUT", "sys/mounts/cards", {"type": "transit"})
    site.call_api("PUT", "cards/keys/quantum", {"type": "mldsa-44"})
    site.back_up()
    delete(site, "quantum")
    site.use_token({path: RIGHTS[path] for path in ("cards/keys/*", "cards/restore/*")})

    done = site.restore("cards/keys/quantum")

    assert (done.code, "cards/cache-config: write the current size" in done.err) == (0, True), done.err
    site.call_api("PUT", "cards/cache-config", site.read("cards/cache-config"))
    assert site.status("PUT", "cards/sign/quantum", {"input": TEXT}) == 200
