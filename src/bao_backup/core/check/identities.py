"""The lines of a check about identities: a verdict on each, and the recipients that none has proven."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bao_backup.core.check.report import CheckLine, failed, passed, skipped, warned
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.text import short_recipient
from bao_backup.core.values import Value

_GIVE_ANOTHER = "pass a recipient's private key, or add this identity's public key to the recipients"


class IdentityTrial(Value, frozen=True, kw_only=True):
    """What one identity was seen to decrypt."""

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


def judge_identities(trials: Sequence[IdentityTrial], recipients: Sequence[str]) -> Iterator[CheckLine]:
    """A line for each identity, and one for the recipients whose private key nobody has shown."""
    proven = {recipient for trial in trials for recipient in trial.recipients}
    is_served = bool(proven) if recipients else any(trial.backup for trial in trials)
    for number, trial in enumerate(trials, 1):
        name = "identity" if number == 1 else f"identity {number}"
        yield _judge_identity(name, trial, recipients, is_served=is_served)
    if unproven := [recipient for recipient in recipients if recipient not in proven]:
        words = f"none of the given identities matches {_listed(unproven)}"
        remedy = (
            "ask the key's owner to run this check with --identity; replace any recipient whose key is lost"
        )
        yield warned("unproven", words, remedy)


def _judge_identity(
    name: str, trial: IdentityTrial, recipients: Sequence[str], *, is_served: bool
) -> CheckLine:
    """`is_served`: some identity fits this target, so this one may be meant for other backups."""
    stored = f"the beginning of {trial.backup}" if trial.backup else ""
    untried = "".join(f"; {problem}" for problem in trial.problems)
    if trial.recipients or (stored and not recipients):
        new = f"new backups, as {_listed(trial.recipients)}" if trial.recipients else ""
        return passed(name, f"{trial.name} decrypts {', and '.join(filter(None, (new, stored)))}{untried}")
    if is_served and stored:
        words = f"{trial.name} decrypts {stored}, but not new backups{untried}"
        return warned(
            name, words, "keep this identity until retention has deleted the last backup that needs it"
        )
    if is_served and trial.other_targets:
        return skipped(name, f"{trial.name} is for the target {', '.join(trial.other_targets)}")
    if recipients:
        doing, why = (
            "decrypt new backups",
            f"the identity matches none of the target's recipients: {_listed(recipients)}",
        )
    else:
        doing, why = (
            "decrypt stored backups",
            "the identity decrypts neither the newest nor the oldest encrypted backup",
        )
    error = IdentityError(f"{doing} with {trial.name}", why + untried, hint=trial.hint or _GIVE_ANOTHER)
    return failed(name, error)


def drill_without_identity(cluster: str) -> CheckLine:
    """The line for drills of an encrypted target that have no identity."""
    why = "the backups are encrypted, but spec.backup.restoreTest has no identity, so every drill will fail"
    hint = "set spec.backup.restoreTest.identitySecretRef to a Secret with a recipient's private key"
    return failed("drill identity", IdentityError(f"run drills for {cluster}", why, hint=hint))


def _listed(recipients: Sequence[str]) -> str:
    return ", ".join(map(short_recipient, recipients))
