"""The main paths on the oldest Vault that the README names."""

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OLDEST_VAULT, of_binary, program
from tests.servers.restore.test_command import NEW, OLD, RestoreSite

pytestmark = [pytest.mark.servers, pytest.mark.repeat]


def test_the_oldest_supported_vault_restores_one_secret_and_then_the_whole_backup(
    tmp_path, authority, site, in_folder
):
    """A secret that is newer than the backup survives the first restore, but not the second."""
    server = program(OLDEST_VAULT)
    assert of_binary(server.binary).name == OLDEST_VAULT
    with RaftCluster(tmp_path / "vault", server, authority=authority) as vault:
        restore_site = RestoreSite(site, vault, in_folder)
        keys, token = tmp_path / "keys", tmp_path / "token"
        keys.write_text(vault.unseal_key)
        token.write_text(vault.root_token)

        what = ("secrets", "restore", "latest", "secret/x", "--config", str(site.documents))
        how = ("--secrets", str(site.secrets), "--unseal-keys", str(keys), "--token-file", str(token))
        ended = site.begin(*what, *how, "--overwrite", "--yes").wait(120)
        assert ended.code == 0, ended.err
        assert (vault.read_secret("x"), vault.read_secret("y")) == (OLD, NEW)

        ended = restore_site.restore("--latest")
        assert ended.code == 0, ended.err
        assert restore_site.settled() == "old"
