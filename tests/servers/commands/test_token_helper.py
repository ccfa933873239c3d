"""bao-backup uses the token that a user's `bao login` stored with a token helper."""

from pathlib import Path

import pytest
from tests.harness.fixtures import every_server
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots, create_token
from tests.servers.policies.site import paste
from tests.servers.program import Site

pytestmark = pytest.mark.servers

#: A token helper that keeps the token in a file next to the script.
KEEPER = """#!/bin/sh
case "$1" in
  get) cat "$0.kept" 2>/dev/null || true ;;
  store) cat > "$0.kept" ;;
  erase) rm -f "$0.kept" ;;
esac
"""


@every_server
def test_backup_uses_the_token_that_bao_login_stored_with_a_token_helper(
    openbao: RaftCluster, site: Site, tmp_path: Path
) -> None:
    """The server's own CLI and bao-backup read the same configuration file, and call the same helper."""
    home, target = tmp_path / "home", tmp_path / "target"
    home.mkdir()
    target.mkdir()
    keeper = home / "keeper"
    keeper.write_text(KEEPER, encoding="utf-8")
    keeper.chmod(0o700)
    for name in (".bao", ".vault"):
        (home / name).write_text(f'token_helper = "{keeper}"\n', encoding="utf-8")
    token = site.leak_checker.secret("the person's token", create_token(openbao, [allow_snapshots(openbao)]))
    paste(
        openbao, f"unset BAO_TOKEN VAULT_TOKEN; HOME={home} bao login -no-print {token}", tmp_path / "pasted"
    )
    assert (home / "keeper.kept").read_text(encoding="utf-8") == token
    assert not (home / ".vault-token").exists()
    variables = {"HOME": str(home), "BAO_ADDR": openbao.addresses[0], "BAO_CACERT": str(openbao.ca_file)}
    ended = site.begin("backup", "--target", f"file://{target}", variables=variables).wait()
    assert ended.code == 0, ended.err
