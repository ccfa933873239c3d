"""What `restore --init` refuses without a new server. `tests/servers/restore/test_init.py` has the rest."""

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
def test_wrong_options_are_refused_before_the_backup_is_read(site, words, expected_text):
    """None of them is silently ignored."""
    refused = site.command("restore", "--latest", "--yes", *words)
    assert (refused.code, expected_text in refused.error_line, "verifying" in refused.err) == (1, True, False)


def test_the_living_server_of_the_document_is_refused(site):
    """Also if --to names another address."""
    for servers in ((), ("--to", "http://127.0.0.1:9")):
        refused = site.command("restore", "--latest", "--yes", "--init", *servers)
        assert (refused.code, site.cluster.submissions) == (4, 0)
        assert "AlreadyInitialized" in refused.error_line


def test_the_backup_of_an_emptier_new_cluster_is_not_taken_unattended(site):
    """The printed command restores the fuller backup, into new servers as well."""
    full = fill(site)
    lose_all(site, "new")
    refused = site.command("restore", "--latest", "--yes", "--init")
    assert refused.code == 6
    assert full in refused.error_line
    assert "--init" in refused.error_line
    assert refused.error_line.count("nothing was") == 1
