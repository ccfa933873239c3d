"""`secrets list`, `history` and `diff` name keys, CAs and roles by their paths in a real server's API."""

import json

import pytest
from tests.harness.openbao.logins import TokenIssuer

from bao_backup.cli.main import main

pytestmark = pytest.mark.servers

#: A mount -> its type, and the writes that fill it.
MOUNTS = {
    "cards": ("transit", {"keys/a": {}, "keys/b": {}}),
    "hosts": (
        "ssh",
        {"config/ca": {"key_type": "ed25519"}, "roles/a": {"key_type": "otp", "default_user": "a"}},
    ),
    "ca": (
        "pki",
        {
            "root/generate/internal": {"common_name": "a", "key_type": "ec", "issuer_name": "main"},
            "roles/a": {},
        },
    ),
    "db": ("database", {"roles/a": {"db_name": "none"}}),
    "auth/apps": ("approle", {"role/a": {"token_ttl": 60}, "role/b": {"token_ttl": 60}}),
    "auth/staff": ("cert", {"certs/a": {"certificate": TokenIssuer().certificate}}),
}


def test_keys_and_roles_appear_by_api_path_without_content_in_list_history_and_diff(site, tmp_path, capfd):
    """The history names the backup that has a lost key. Even --values shows no fields of these records."""
    target, keys = f"--target=file://{tmp_path}/target", f"--unseal-keys={site.keys}"
    server = (f"--address={site.cluster.leader().url}", f"--ca-file={site.cluster.ca_file}")
    (tmp_path / "target").mkdir()

    def run(*arguments):
        capfd.readouterr()
        code, (out, err) = main([*arguments, "-o", "json"]), capfd.readouterr()
        assert code == 0, err
        return json.loads(out)

    for path, (kind, writes) in MOUNTS.items():
        site.call_api("PUT", f"sys/{path}" if "/" in path else f"sys/mounts/{path}", {"type": kind})
        for name, body in writes.items():
            site.call_api("PUT", f"{path}/{name}", body)
    site.read("cards/wrapping_key")
    names = set()
    site.back_up()
    for path, (_, writes) in MOUNTS.items():
        listed = [each["path"] for each in run("secrets", "list", str(site.snapshot), path, keys)]
        assert len(listed) == len(writes), listed
        assert all(site.read(each) for each in listed), listed
        names.update(listed)
    assert run("secrets", "list", str(site.snapshot), "ca/issuer", keys) == [{"path": "ca/issuer/main"}]

    first = run("backup", target, *server, f"--token-file={site.token}")["key"]
    site.call_api("PUT", "cards/keys/a/config", {"deletion_allowed": True})
    site.call_api("DELETE", "cards/keys/a")
    site.call_api("PUT", "cards/keys/b/rotate")
    site.call_api("DELETE", "auth/apps/role/a")
    second = run("backup", target, *server, f"--token-file={site.token}")["key"]
    for path, expected in {
        "cards": [("vanished", "cards/keys/a", first), ("changed", "cards/keys/b", second)],
        "auth/apps/role": [("vanished", "auth/apps/role/a", first)],
    }.items():
        changes = run("secrets", "history", target, path, keys, "--values")["changes"]
        assert not any("fields" in each for each in changes)
        later = [
            (each["change"], each["path"], each["restoreFrom"])
            for each in changes
            if each["change"] != "found"
        ]
        assert later == expected

    def diff(*arguments):
        rows = run("secrets", "diff", target, *arguments, keys, "--values")
        assert not any(each["fields"] for each in rows)
        return {each["path"]: each["change"] for each in rows}

    lost = {"cards/keys/a": "removed", "auth/apps/role/a": "removed"}
    assert diff(first, second) == lost | {"cards/keys/b": "changed"}
    assert diff(second, first, "auth/apps") == {"auth/apps/role/a": "added"}
    for path in MOUNTS:
        site.call_api("DELETE", f"sys/{path}" if "/" in path else f"sys/mounts/{path}")
    site.back_up()
    assert diff(first, str(site.snapshot)) == dict.fromkeys(
        [*names, *(f"{path}/" for path in MOUNTS)], "removed"
    )
