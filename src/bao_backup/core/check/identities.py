"""Check lines for age identities: what each one decrypts, and which recipients none of them matches."""

from collections.abc import Iterator, Sequence

from bao_backup.core.check.report import CheckLine, failed_line, passed_line, skipped_line, warning_line
from bao_backup.core.errors.keys import DRILL_IDENTITY_HINT, IdentityError
from bao_backup.core.formatting import shorten_recipient
from bao_backup.core.values import Value

_WRONG_IDENTITY_HINT = "pass a recipient's private key, or add this identity's public key to the recipients"


class IdentityTrial(Value, frozen=True, kw_only=True):
    """The result of testing what one identity can decrypt."""

    name: str
    #: The target's recipients that it belongs to.
    recipients: tuple[str, ...] = ()
    #: The key of a stored backup whose beginning it decrypts. Empty: none of those that were tried.
    backup: str = ""
    #: The cluster's other targets that it decrypts new backups of.
    other_targets: tuple[str, ...] = ()
    #: Why entries of its file could not be tried, and what to do about them.
    problems: tuple[str, ...] = ()
    hint: str = ""


def evaluate_identities(trials: Sequence[IdentityTrial], recipients: Sequence[str]) -> Iterator[CheckLine]:
    """Yield a line for each identity, and a warning for the recipients that no identity matches."""
    matched = {recipient for trial in trials for recipient in trial.recipients}
    any_identity_fits = bool(matched) if recipients else any(trial.backup for trial in trials)
    for number, trial in enumerate(trials, 1):
        name = "identity" if number == 1 else f"identity {number}"
        yield _evaluate_identity(name, trial, recipients, any_identity_fits=any_identity_fits)
    unmatched = [recipient for recipient in recipients if recipient not in matched]
    if unmatched:
        message = f"none of the given identities matches {_format_recipients(unmatched)}"
        remedy = (
            "ask the key's owner to run this check with --identity; replace any recipient whose key is lost"
        )
        yield warning_line("unproven", message, remedy)


def _evaluate_identity(
    name: str, trial: IdentityTrial, recipients: Sequence[str], *, any_identity_fits: bool
) -> CheckLine:
    """Return the check line called `name`, which says what one age identity decrypts.

    `recipients` are those of the checked target. An identity that matches none of them normally fails. But if
    another identity fits the target (`any_identity_fits`), it is enough that this one decrypts a stored
    backup, or belongs to another target.
    """
    stored_backup = f"the beginning of {trial.backup}" if trial.backup else ""
    problems = "".join(f"; {problem}" for problem in trial.problems)
    if trial.recipients or (stored_backup and not recipients):
        new_backups = f"new backups, as {_format_recipients(trial.recipients)}" if trial.recipients else ""
        decrypted = ", and ".join(filter(None, (new_backups, stored_backup)))
        return passed_line(name, f"{trial.name} decrypts {decrypted}{problems}")
    if any_identity_fits and stored_backup:
        message = f"{trial.name} decrypts {stored_backup}, but not new backups{problems}"
        return warning_line(
            name, message, "keep this identity until retention has deleted the last backup that needs it"
        )
    if any_identity_fits and trial.other_targets:
        return skipped_line(name, f"{trial.name} is for the target {', '.join(trial.other_targets)}")
    if recipients:
        doing = "decrypt new backups"
        why = f"the identity matches none of the target's recipients: {_format_recipients(recipients)}"
    else:
        doing = "decrypt stored backups"
        why = "the identity decrypts neither the newest nor the oldest encrypted backup"
    error = IdentityError(
        f"{doing} with {trial.name}", why + problems, hint=trial.hint or _WRONG_IDENTITY_HINT
    )
    return failed_line(name, error)


def missing_drill_identity_line(cluster: str) -> CheckLine:
    """Return the failed line for a cluster whose drills have no identity for its encrypted backups."""
    why = "the backups are encrypted, but spec.backup.restoreTest has no identity, so every drill will fail"
    error = IdentityError(f"run drills for {cluster}", why, hint=DRILL_IDENTITY_HINT)
    return failed_line("drill identity", error)


def _format_recipients(recipients: Sequence[str]) -> str:
    return ", ".join(map(shorten_recipient, recipients))
