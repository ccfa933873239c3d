"""`secrets restore` does not clear a backup's `shrunk` mark, and reminds the user of it."""

import json

import pytest
from tests.cli.world import FIRST

from bao_backup.cli.main import main
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import attestation_key

pytestmark = pytest.mark.servers


def test_a_restore_from_a_target_suggests_accept_only_if_a_backup_is_marked_as_shrunk(
    secrets_site, tmp_path, capfd
):
    """Such a mark pauses retention until the user runs `bao-backup accept`.

    The reminder follows the restore of a secret, a policy or a folder, but not a dry run.
    """
    folder, url = tmp_path / "target", secrets_site.cluster.leader().url
    folder.mkdir()
    access = (
        f"--target=file://{folder}",
        f"--ca-file={secrets_site.cluster.ca_file}",
        f"--token-file={secrets_site.token}",
    )
    secrets_site.put("app/db", {"a": 1})
    secrets_site.cluster.policy("reminded", 'path "a" { capabilities = ["read"] }')
    capfd.readouterr()
    assert main(["backup", *access, f"--address={url}", "-o", "json"]) == 0
    key = json.loads(capfd.readouterr().out)["key"]

    def restore(*arguments):
        secrets_site.lose("app/db")
        options = (*access, f"--to={url}", f"--unseal-keys={secrets_site.keys}", "--yes")
        code, err = main(["secrets", "restore", key, *arguments, *options]), capfd.readouterr().err
        assert code == 0, err
        return "".join(line for line in err.splitlines() if "bao-backup accept" in line)

    assert restore("two/app/db") == restore("two/", "-r") == ""
    (folder / attestation_key(key, AttestationKind.SHRUNK, FIRST)).write_text("{}")
    assert restore("two/app/db", "--dry-run") == ""
    for arguments in (("two/app/db",), ("sys/policies/acl/reminded",), ("two/", "-r")):
        assert f"marked as shrunk: {key[-13:-5]}" in restore(*arguments)
