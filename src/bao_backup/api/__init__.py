"""The public Python API: one cluster's backups in a target, and what can be done with them.

    catalogue = open_catalogue("s3://backups/team-a", "default/vault")
    catalogue.verify("latest")

`__all__` lists everything that is public, and CHANGELOG.md announces each change of it. All other modules of
this package are private: they change without notice. docs/how-to/python.md has examples.

Nothing here prints, prompts or handles signals. Every failure raises a BaoBackupError with the reason and the
exit code of the command line.
"""

from bao_backup.api.catalogue import Catalogue, open_catalogue
from bao_backup.api.drills import Keys
from bao_backup.api.operation import Progress
from bao_backup.api.secrets import OpenBackup, SecretDifference, SecretEntry, SecretValue, open_snapshot
from bao_backup.api.server_access import Server
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.check.report import CheckLine, CheckReport, LineState
from bao_backup.core.drill.result import DrillLevel, DrillResult
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.restore.initialization import CompletedInit, InitProposal
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.retention.plan import Plan as RetentionPlan
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import Result, RetentionOutcome
from bao_backup.core.secrets.changes import ChangeKind, SecretChange, UnopenedBackup
from bao_backup.core.secrets.plan import Action as RestoreAction
from bao_backup.core.secrets.plan import Step as RestoreStep
from bao_backup.core.snapshot.contents import Contents
from bao_backup.executor.browse import BackupServer
from bao_backup.executor.secrets.restore import RestorePlan
from bao_backup.flows.secrets.history import History
from bao_backup.flows.verify.scrub import ScrubOutcome
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict

__all__ = [
    "BackupServer",
    "BaoBackupError",
    "Catalogue",
    "ChangeKind",
    "CheckLine",
    "CheckReport",
    "CompletedInit",
    "CompletedRestore",
    "Contents",
    "DrillLevel",
    "DrillResult",
    "History",
    "InitProposal",
    "InterruptedRunError",
    "Keys",
    "LineState",
    "OpenBackup",
    "Progress",
    "Proposal",
    "Receipt",
    "RestoreAction",
    "RestorePlan",
    "RestoreStep",
    "Result",
    "RetentionOutcome",
    "RetentionPlan",
    "RetentionPolicy",
    "ScrubOutcome",
    "SecretChange",
    "SecretDifference",
    "SecretEntry",
    "SecretValue",
    "Server",
    "StoredBackup",
    "UnopenedBackup",
    "VerifiedBackup",
    "VerifyVerdict",
    "open_catalogue",
    "open_snapshot",
]
