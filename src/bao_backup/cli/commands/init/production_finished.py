"""What `init --production` says beside a finished set-up. It changes nothing, and never fails."""

import os
from collections.abc import Iterator
from pathlib import Path

from bao_backup.cli.commands.init.production import qualified_name
from bao_backup.cli.commands.init.production_offsite import ADD_LATER_HINT, is_same_offsite
from bao_backup.cli.commands.init.production_options import ProductionOptions
from bao_backup.cli.commands.init.production_store import is_same_target
from bao_backup.cli.selection.server_options import ServerOptions, select_connection
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.executor.setup.finished import FinishedSetup, find_other_servers, read_finished
from bao_backup.terminal.output import print_message, print_warnings


def report_finished(
    file: Path, server: ServerOptions, options: ProductionOptions, target: str | None
) -> None:
    """Name the set-up's cluster and servers, and warn if the options or the shell name others."""
    print_message(f"{file} is set up already, so nothing was changed; to change a setting, edit it")
    try:
        setup = read_finished(file)
        print_message(f"it backs up {', '.join(setup.clusters)} at {', '.join(setup.addresses)}")
        others = ", ".join(_other_choices(setup, server, options.cluster, target))
        if options.offsite and not any(
            is_same_offsite(options.offsite, own) for own in setup.secondary_targets
        ):
            print_warnings((f"this set-up does not copy to the given --offsite: {ADD_LATER_HINT}",))
    except BaoBackupError as error:
        print_warnings((f"it was not compared with the options: {error.message}",))
        return
    if others:
        second = "a second cluster needs a --file in another folder, and its own --cluster and --safe"
        print_warnings((f"this set-up is not for {others}: {second}",))


def _other_choices(
    setup: FinishedSetup, server: ServerOptions, name: str | None, target: str | None
) -> Iterator[str]:
    if name and qualified_name(name) not in setup.clusters:
        yield f"the cluster {qualified_name(name)}"
    yield from find_other_servers(setup, select_connection(server, os.environ))
    if target and not any(is_same_target(target, own) for own in setup.targets):
        yield "the given --target"
