"""Properties of retention that hold for every policy and every set of backups."""

from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.retention.plan import Plan, plan_retention
from bao_backup.core.retention.policy import KEEP_FIELDS, ClassPolicy, RetentionPolicy
from bao_backup.core.storage.objects import Stored

NOW = datetime(2026, 11, 22, 12, 0, tzinfo=UTC)

# The ages are close together, so that backups share periods, tie and hit limits. Some are in the future.
ages = st.one_of(
    st.integers(-48, 100).map(lambda each: timedelta(hours=each)),
    st.integers(-30, 1500).map(lambda each: timedelta(days=each)),
    st.integers(-3600, 90_000).map(lambda each: timedelta(seconds=each)),
)
counts = st.sampled_from([0, 0, 0, 1, 2, 5])


def make_backup(age: timedelta, stored: timedelta, proven: bool, kind: str, number: int) -> StoredBackup:
    """Return a backup of that age, which was stored `stored` after it was taken."""
    taken = NOW - age
    key = backup_key("ns/c", taken, f"{number:08x}", kind)
    return StoredBackup(key=key, taken=taken, size=1, modified=taken + stored, proven=proven, kind=kind)


backups_strategy = st.lists(
    st.builds(
        make_backup,
        ages,
        st.sampled_from([timedelta(), timedelta(minutes=3), timedelta(hours=30)]),
        st.booleans() | st.just(value=True),
        st.sampled_from(["", "", "", "pre-upgrade", "by-hand"]),
        st.integers(0, 2**32 - 1),
    ),
    max_size=25,
    unique_by=lambda backup: backup.key,
)
rules = {
    "max_count": counts,
    "max_age": st.none() | st.integers(1, 1000).map(lambda each: timedelta(hours=each)),
    **dict.fromkeys(KEEP_FIELDS, counts),
    "min_keep": st.integers(0, 4),
}
policies = st.builds(RetentionPolicy, pre_upgrade=st.none() | st.builds(ClassPolicy, **rules), **rules)


def kept(plan: Plan) -> list[StoredBackup]:
    """Return the backups that the plan keeps."""
    return [decision.backup for decision in plan.kept]


def proven_of(backups: list[StoredBackup], kind: str = "") -> list[StoredBackup]:
    """Return the proven backups of a class, newest first."""
    found = [backup for backup in backups if backup.proven and backup.kind == kind]
    return sorted(found, key=lambda backup: (backup.taken, backup.key), reverse=True)


@given(backups_strategy, policies)
def test_a_retention_plan_has_exactly_one_decision_with_a_reason_for_each_backup(
    backups: list[StoredBackup], policy: RetentionPolicy
) -> None:
    plan = plan_retention(backups, policy, NOW)
    assert sorted(decision.backup.key for decision in plan.decisions) == sorted(each.key for each in backups)
    assert len(plan.kept) + len(plan.dropped) == len(plan.decisions)
    assert all(decision.why for decision in plan.decisions)


@given(backups_strategy, policies)
def test_a_retention_plan_never_drops_the_newest_good_backup(
    backups: list[StoredBackup], policy: RetentionPolicy
) -> None:
    """This holds for ordinary and for pre-upgrade backups.

    If the newest one is dated in the future, the newest one that is not is kept too.
    """
    stays = kept(plan_retention(backups, policy, NOW))
    for kind in ("", "pre-upgrade"):
        good = proven_of(backups, kind)
        past = [backup for backup in good if backup.taken <= NOW]
        assert all(backup in stays for backup in good[:1] + past[:1])


@given(backups_strategy, policies)
def test_a_plan_keeps_at_least_min_keep_good_backups_or_all_if_there_are_fewer(
    backups: list[StoredBackup], policy: RetentionPolicy
) -> None:
    """Only ordinary backups are counted."""
    stays = kept(plan_retention(backups, policy, NOW))
    assert len(proven_of(stays)) >= min(policy.min_keep, len(proven_of(backups)))


@given(backups_strategy, policies)
def test_planning_again_after_a_complete_prune_drops_nothing(
    backups: list[StoredBackup], policy: RetentionPolicy
) -> None:
    """A prune is therefore safe to repeat."""
    stays = kept(plan_retention(backups, policy, NOW))
    again = plan_retention(stays, policy, NOW)
    assert not again.dropped


@given(backups_strategy, policies, st.integers(0, 25))
def test_planning_again_after_an_interrupted_prune_keeps_the_same_backups(
    backups: list[StoredBackup], policy: RetentionPolicy, number: int
) -> None:
    plan = plan_retention(backups, policy, NOW)
    gone = {decision.backup.key for decision in plan.dropped[:number]}
    rest = [backup for backup in backups if backup.key not in gone]
    assert kept(plan_retention(rest, policy, NOW)) == kept(plan)


@given(backups_strategy, backups_strategy, policies)
def test_adding_older_backups_never_causes_a_newer_good_backup_to_be_dropped(
    backups: list[StoredBackup], others: list[StoredBackup], policy: RetentionPolicy
) -> None:
    """The retention plans before and after are compared for ordinary backups."""
    oldest = min((backup.taken for backup in backups), default=NOW)
    older = [backup for backup in others if backup.taken < oldest]
    before = {backup.key for backup in proven_of(kept(plan_retention(backups, policy, NOW)))}
    after = {backup.key for backup in proven_of(kept(plan_retention(backups + older, policy, NOW)))}
    assert before <= after


@given(backups_strategy, policies)
def test_an_unproven_backup_is_dropped_only_if_older_than_both_max_age_and_24_hours(
    backups: list[StoredBackup], policy: RetentionPolicy
) -> None:
    """An unproven backup has no receipt, or was found damaged.

    Both its slot and its modification time must be that old, and enough good backups must exist.
    """
    for decision in plan_retention(backups, policy, NOW).dropped:
        rules_of = policy.pre_upgrade if decision.backup.kind else policy
        assert rules_of is not None
        if not decision.backup.proven:
            assert rules_of.max_age is not None
            limit = max(rules_of.max_age, timedelta(hours=24))
            assert NOW - decision.backup.taken > limit
            assert NOW - decision.backup.modified > limit
            assert len(proven_of(backups, decision.backup.kind)) >= max(rules_of.min_keep, 1)


@given(backups_strategy, policies)
def test_retention_never_drops_future_backups_or_those_of_a_class_without_rules(
    backups: list[StoredBackup], policy: RetentionPolicy
) -> None:
    for decision in plan_retention(backups, policy, NOW).dropped:
        assert decision.backup.taken <= NOW
        assert decision.backup.kind == "" or (decision.backup.kind == "pre-upgrade" and policy.pre_upgrade)


@given(backups_strategy, policies)
def test_backups_of_other_classes_do_not_change_which_ordinary_backups_are_kept(
    backups: list[StoredBackup], policy: RetentionPolicy
) -> None:
    ordinary = [backup for backup in backups if not backup.kind]
    with_all = [backup for backup in kept(plan_retention(backups, policy, NOW)) if not backup.kind]
    assert with_all == kept(plan_retention(ordinary, policy, NOW))


@given(st.lists(st.text(max_size=50), max_size=10))
def test_foreign_objects_in_the_clusters_folder_never_appear_in_a_retention_plan(names: list[str]) -> None:
    """Retention sees only the catalog, which accepts only exact backup keys."""
    key = backup_key("ns/c", NOW, "00000001")
    from_store = [StoredBackup(key=key, taken=NOW, size=1, modified=NOW, proven=True)]
    found = build_catalog(
        [
            Stored(key=name, size=1, modified=NOW)
            for name in (key, f"{key}.json", *(f"ns/c/{name}" for name in names))
        ],
        "ns/c",
    )
    plan = plan_retention(found, RetentionPolicy(max_count=1, max_age=timedelta(seconds=1)), NOW)
    assert [decision.backup for decision in plan.decisions] == from_store


@given(backups_strategy, policies, st.integers(1, 2000).map(lambda each: timedelta(hours=each)))
def test_an_object_lock_spares_exactly_the_backups_that_are_still_locked(
    backups: list[StoredBackup], policy: RetentionPolicy, locked_for: timedelta
) -> None:
    """The retention plan drops the same backups as without a lock, except those whose lock has not ended."""
    without = plan_retention(backups, policy, NOW)
    plan = plan_retention(backups, replace(policy, locked_for=locked_for), NOW)
    expected = [each for each in without.dropped if each.backup.modified + locked_for <= NOW]
    assert plan.dropped == tuple(expected)
