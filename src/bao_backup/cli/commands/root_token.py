"""`bao-backup root-token`: generates a root token when no login works any more."""

import os

import click

from bao_backup.adapters.keys.unseal_keys import read_shares
from bao_backup.cli.printed_commands import standby_hint
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.cli.selection.server_options import ServerOptions, require_connection, server_options
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.executor.keys.files import read_key_files
from bao_backup.terminal.confirm import is_terminal
from bao_backup.terminal.output import output_option, print_result, quiet_option
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals

EPILOG = """\b
Examples:
  bao-backup root-token > token
  bao-backup root-token --to https://vault-0.example:8200 \\
    --ca-file ca.crt > token
  printf %s "$(cat token)" \\
    | bao write -namespace=/ auth/token/revoke-orphan token=-
Without a terminal, the keys are read from standard input, one per line.
"""


@click.command("root-token", epilog=EPILOG)
@server_options("--to", login=False)
@click.option(
    "--cancel-open",
    is_flag=True,
    help="First cancel a root token generation that is in progress. The keys entered for it are discarded.",
)
@output_option
@quiet_option
@verbose_option
def root_token_command(*, server: ServerOptions, cancel_open: bool, output: str, quiet: bool) -> None:
    """Generate a root token from the unseal keys, when no login works any more.

    The command prompts for the keys one by one without echoing them, and prints the token. With auto-unseal,
    enter the recovery keys. When you are done, revoke it as in the last example, which ends no other token.
    """
    from bao_backup.adapters.openbao import HttpBao
    from bao_backup.adapters.openbao.root_token import RootTokenGenerator
    from bao_backup.executor.keys.shares import prompt_for_share
    from bao_backup.host.private_memory import keep_memory_private

    keep_memory_private()
    auth = Auth(method=AuthMethod.TOKEN)  # no login is configured
    connection = require_connection(server, os.environ)
    settings = ServerAccess(connection=connection, auth=auth, standby_hint=standby_hint("--to"))
    interactive = is_terminal()
    piped_shares = [] if interactive else list(read_shares(read_key_files(None), allow_recovery=True))
    with cancel_on_signals() as cancellation, create_reporter(quiet=quiet) as reporter:

        def next_share(number: int, required: int) -> bytes:
            if not interactive:
                if not piped_shares:
                    why = f"the server requires {required} keys, but the input had {number - 1}"
                    raise KeysUnusableError("generate a root token", why, hint="enter one key per line")
                return piped_shares.pop(0)
            with reporter.hide_progress():
                return prompt_for_share(f"Unseal key {number} of {required}", cancellation)

        leader = HttpBao(settings).find_leader()
        reporter.report(f"the leader is {leader.address}")
        try:
            token = RootTokenGenerator(leader, settings, cancel_open=cancel_open).generate(next_share)
        except InterruptedRunError as error:
            hint = "no token was generated; run the command again"
            raise InterruptedRunError(
                f"generate a root token at {leader.address}", error.why, hint=hint
            ) from error
    print_result(output, token, {"token": token})
