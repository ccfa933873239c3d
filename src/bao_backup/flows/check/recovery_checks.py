"""Tries the credentials that only drills and restores use: the seal's keys, and the login for restores."""

from collections.abc import Callable

from bao_backup.core.barrier.sealed import SealedBarrier
from bao_backup.core.check.report import CheckLine, passed_line, skipped_line, warning_line
from bao_backup.core.errors.keys import ExtraMissingError, KeyServiceError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.restore.preconditions import SNAPSHOT_PATH, check_may_restore
from bao_backup.flows.check.lines import CheckLines
from bao_backup.ports import Bao

DRILL_KEYS = "drill keys"
RESTORE_LOGIN = "restore login"
_WRONG_KEYS_REMEDY = "put the current keys of the cluster's seal in the Secret of restoreTest.unseal"


def check_drill_keys(
    lines: CheckLines, try_keys: Callable[[SealedBarrier], None], barrier: SealedBarrier
) -> None:
    """Add a line on whether the drills' keys open `barrier`, which is that of the server's snapshot."""

    def check() -> CheckLine:
        if not barrier.is_complete or barrier.seal is None:
            why = "not tried, because the check read no keyring from the server; bao-backup drill tries them"
            return skipped_line(DRILL_KEYS, why)
        try_keys(barrier)
        return passed_line(DRILL_KEYS, "the keys of restoreTest.unseal will open new backups")

    if error := lines.attempt(DRILL_KEYS, check):
        # Other keys in the Secret would not help against these errors.
        has_own_remedy = isinstance(error, KeyServiceError | ExtraMissingError)
        remedy = error.hint if has_own_remedy else _WRONG_KEYS_REMEDY
        lines.replace(warning_line(DRILL_KEYS, error.summary, f"drills will fail: {remedy}"))


def check_restore_login(lines: CheckLines, connect: Callable[[], Bao]) -> None:
    """Log in as a restore does, add a line on whether the token may restore, and revoke it."""

    def check() -> CheckLine:
        bao = connect()
        leader = bao.find_leader()
        try:
            bao.login(leader)
        except LoginError as error:
            if not error.is_for_another_identity:
                raise
            why = "not tried: the role rightly refuses the backups' JWT, so a restore here needs --token-file"
            return skipped_line(RESTORE_LOGIN, why)
        try:
            unknown = check_may_restore(bao.capabilities(leader, [SNAPSHOT_PATH]), leader, force=False)
        finally:
            bao.revoke(leader)
        if unknown:
            return skipped_line(RESTORE_LOGIN, f"the login works, but {unknown[0]}")
        advice = "whoever has the backups' JWT can restore, too: bind that role to another identity"
        return passed_line(RESTORE_LOGIN, "the role in spec.restore.jwtAuthRole may restore", advice)

    remedy = (
        "restore with --token-file and remove spec.restore.jwtAuthRole, or compare that role with what "
        "bao-backup policy server --for restore prints"
    )
    lines.attempt_or_warn(RESTORE_LOGIN, check, remedy)
