"""The shell commands that restart a node. `servers/restore/test_standbys` runs them on real servers."""

import subprocess

import pytest

from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.restore.node_commands import restart_service_commands
from bao_backup.core.server.client_tls import ClientTls


@pytest.mark.parametrize(("product", "program"), [(OPENBAO, "bao"), (VAULT, "vault")])
def test_restart_commands_use_the_restores_ca_file_only_if_the_node_has_it(tmp_path, product, program):
    """A node that lacks the file keeps its own CA setting.

    This matters because the file may be in the safe, which is not on the nodes.
    """
    file, variable = tmp_path / "my safe.crt", f"{program.upper()}_CACERT"
    commands = restart_service_commands("", product, ClientTls(ca_file=str(file)), needs_keys=False)
    programs = f'systemctl() {{ :; }}; sleep() {{ :; }}; {program}() {{ echo "${variable}" "$@"; }}'
    script = ["/bin/sh", "-ec", "\n".join((programs, *commands))]
    assert subprocess.check_output(script, env={variable: "own"}, text=True) == "own status\n"
    file.touch()
    assert subprocess.check_output(script, env={}, text=True) == f"{file} status\n"


def test_restart_commands_skip_the_restart_if_the_nodes_certificate_is_untrusted():
    """The node could not be unsealed afterwards, and restarting the next one would cost the quorum."""
    commands = restart_service_commands("", OPENBAO, ClientTls(ca_file="/nowhere"), needs_keys=True)
    error = "tls: failed to verify certificate: x509: certificate signed by unknown authority"
    programs = f"systemctl() {{ echo restarted; }}; sleep() {{ :; }}; bao() {{ echo {error} >&2; return 1; }}"
    script = ["/bin/sh", "-c", "\n".join((programs, *commands))]
    assert subprocess.run(script, capture_output=True, text=True, check=False).stdout == f"{error}\n"
