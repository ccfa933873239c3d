"""The context of every flow: clock, cancellation and reporter."""

from typing import NamedTuple

from bao_backup.flows.cancellation import Cancellation
from bao_backup.ports import Clock, Reporter


class RunContext(NamedTuple):
    """The clock, the cancellation, the reporter and the age identities of one run."""

    clock: Clock
    cancellation: Cancellation
    reporter: Reporter
    #: The private keys that decrypt backups, from `wiring.load_identities`.
    identities: tuple[object, ...] = ()
