"""Refusals of `restore --init` that need no new server.

The rest is in `tests/servers/restore/test_init.py`.
"""

import pytest
from tests.cli.commands.restore.test_replaced_cluster import fill, lose_all


@pytest.mark.parametrize(
    ("words", "expected_text"),
    [
        (("--unseal-keys", "-"), "--unseal-keys needs --init"),
        (("--init", "--accept-other-keys"), "omit --accept-other-keys"),
        (("--init", "--find-out"), "takes neither --init nor --unseal-keys"),
        (("--init", "--former", "5c7ad90e"), "remove --former"),
        (("--init", "--unseal-keys", "missing.txt"), "read the unseal keys in missing.txt"),
    ],
)
def test_wrong_usage_of_restore_init_or_unseal_keys_exits_1_before_the_backup_is_read(
    site, words, expected_text
):
    refused = site.command("restore", "--latest", "--yes", *words)
    assert (refused.code, expected_text in refused.error_line, "verifying" in refused.err) == (1, True, False)


def test_restore_init_exits_4_if_the_documents_server_is_already_initialized(site):
    """This holds even if --to names another address."""
    for servers in ((), ("--to", "http://127.0.0.1:9")):
        refused = site.command("restore", "--latest", "--yes", "--init", *servers)
        assert (refused.code, site.cluster.submissions) == (4, 0)
        assert "AlreadyInitialized" in refused.error_line


def test_restore_with_init_refuses_an_empty_new_clusters_backup_and_names_the_full_one(site):
    """`restore --latest --yes --init` exits 6. The suggested command keeps --init."""
    full = fill(site)
    lose_all(site, "new")
    refused = site.command("restore", "--latest", "--yes", "--init")
    assert refused.code == 6
    assert full in refused.error_line
    assert "--init" in refused.error_line
    assert refused.error_line.count("nothing was") == 1
