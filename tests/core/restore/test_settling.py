"""How health samples are interpreted after a snapshot was sent, in cases modelled on real servers."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.core.restore.samples import ACCEPTED, BEFORE, LOST, SILENT, WELL, A, B, C, D, sample

from bao_backup.core.restore.settling import (
    MAX_WAIT_SAMPLES,
    MIN_INDEX_INCREASE,
    SETTLED_SAMPLES,
    HealthSample,
    Stability,
    SubmittedSnapshot,
    assess_stability,
    index_rules_out_restore,
    leadership_changed,
)
from bao_backup.core.server.nodes import Leader, NodeState

SETTLED, SEALED, NOT_YET = Stability.SETTLED, Stability.SEALED, Stability.NOT_YET
STABILITY: dict[str, tuple[SubmittedSnapshot, list[HealthSample], Stability, bool]] = {
    "the first sample": (ACCEPTED, [WELL], NOT_YET, False),
    "silence": (ACCEPTED, [SILENT] * MAX_WAIT_SAMPLES, NOT_YET, False),
    "as a server does it": (ACCEPTED, [BEFORE, SILENT, *[WELL] * SETTLED_SAMPLES], SETTLED, True),
    "not long enough": (ACCEPTED, [SILENT, *[WELL] * (SETTLED_SAMPLES - 1)], NOT_YET, False),
    "silent in between": (ACCEPTED, [WELL, WELL, SILENT, WELL, WELL], NOT_YET, False),
    "nothing happens": (ACCEPTED, [BEFORE] * SETTLED_SAMPLES, SETTLED, True),
    "the answer was lost": (LOST, [SILENT, *[WELL] * SETTLED_SAMPLES], SETTLED, True),
    "another leader, the one from before is gone": (
        ACCEPTED,
        [sample("-as")] * SETTLED_SAMPLES,
        SETTLED,
        False,
    ),
    "the same for long": (ACCEPTED, [sample("-as")] * MAX_WAIT_SAMPLES, SETTLED, True),
    "the same for nearly as long": (ACCEPTED, [sample("-as")] * (MAX_WAIT_SAMPLES - 1), SETTLED, False),
    "leaders that alternate": (ACCEPTED, [sample("ass"), sample("sas")] * 8, NOT_YET, False),
    "the same one, elected again": (
        ACCEPTED,
        [sample("ass"), *[sample("ass", since="2")] * (SETTLED_SAMPLES - 1)],
        NOT_YET,
        False,
    ),
    "one that does not say since when": (
        ACCEPTED,
        [sample("ass", since="")] * SETTLED_SAMPLES,
        SETTLED,
        True,
    ),
    "two that lead": (ACCEPTED, [sample("aas")] * MAX_WAIT_SAMPLES, NOT_YET, False),
    "a standby that lost sight of it for a moment": (
        ACCEPTED,
        [sample("aso")] * SETTLED_SAMPLES,
        SETTLED,
        False,
    ),
    "and has it again": (ACCEPTED, [sample("aso"), *[WELL] * SETTLED_SAMPLES], SETTLED, True),
    "a standby that never comes back": (ACCEPTED, [sample("as-")] * MAX_WAIT_SAMPLES, SETTLED, True),
    "a standby that is sealed": (ACCEPTED, [sample("asx")] * SETTLED_SAMPLES, SETTLED, True),
    "one that was not well before": (
        replace(ACCEPTED, before=sample("as-")),
        [sample("as-")] * SETTLED_SAMPLES,
        SETTLED,
        True,
    ),
    "all are sealed": (ACCEPTED, [sample("xxx")] * SETTLED_SAMPLES, SEALED, False),
    "all but the one that is silent are sealed": (ACCEPTED, [sample("-xx")] * SETTLED_SAMPLES, SEALED, False),
    "the one that took it is sealed, nobody leads": (
        ACCEPTED,
        [sample("xss")] * MAX_WAIT_SAMPLES,
        SEALED,
        False,
    ),
    "the same, during an election": (ACCEPTED, [sample("xss")] * (MAX_WAIT_SAMPLES - 1), NOT_YET, False),
    "the same, by other keys": (
        replace(ACCEPTED, may_seal=True),
        [sample("xss")] * SETTLED_SAMPLES,
        SEALED,
        False,
    ),
    "the one that took it is sealed, another leads": (
        ACCEPTED,
        [sample("xas")] * SETTLED_SAMPLES,
        SETTLED,
        True,
    ),
    "sealed since a moment": (ACCEPTED, [SILENT, *[sample("xxx")] * (SETTLED_SAMPLES - 1)], NOT_YET, False),
    "sealed in between, and unsealed by itself": (
        ACCEPTED,
        [sample("xxx"), *[WELL] * SETTLED_SAMPLES],
        SETTLED,
        True,
    ),
    "sealed, though the answer was lost": (LOST, [sample("x")] * SETTLED_SAMPLES, SEALED, False),
    "one that was sealed before is no sign": (
        replace(ACCEPTED, before=sample("a-x")),
        [sample("--x")] * MAX_WAIT_SAMPLES,
        NOT_YET,
        False,
    ),
    "not initialised": (ACCEPTED, [sample("nnn")] * MAX_WAIT_SAMPLES, NOT_YET, False),
    "gone": (ACCEPTED, [sample("---")] * MAX_WAIT_SAMPLES, NOT_YET, False),
    "nobody could be asked": (ACCEPTED, [HealthSample(nodes=())] * MAX_WAIT_SAMPLES, NOT_YET, False),
    "led from elsewhere, for long": (ACCEPTED, [sample("sss", led_by=D)] * MAX_WAIT_SAMPLES, SETTLED, True),
    "led from elsewhere, not for long": (
        ACCEPTED,
        [sample("sss", led_by=D)] * (MAX_WAIT_SAMPLES - 1),
        NOT_YET,
        False,
    ),
    "led from elsewhere, as before": (ACCEPTED, [sample("-ss", led_by=A)] * MAX_WAIT_SAMPLES, NOT_YET, False),
    "standbys that name nobody": (ACCEPTED, [sample("sss")] * MAX_WAIT_SAMPLES, NOT_YET, False),
    "led from elsewhere, and one is not well": (
        ACCEPTED,
        [sample("sso", led_by=D)] * MAX_WAIT_SAMPLES,
        NOT_YET,
        False,
    ),
}


@pytest.mark.parametrize(("submitted", "samples", "stability", "complete"), STABILITY.values(), ids=STABILITY)
def test_a_cluster_is_settled_or_sealed_only_after_enough_consistent_samples(
    submitted: SubmittedSnapshot, samples: list[HealthSample], stability: Stability, complete: bool
) -> None:
    """Health samples after a restore show whether a leader is stable ("settled") or the cluster is sealed.

    `complete` means that the nodes that were healthy before are back, or the wait for them is over.
    """
    found = assess_stability(submitted, samples)
    assert (found.stability, found.complete) == (stability, complete)
    assert found.why


any_sample = st.builds(
    sample,
    st.text("asxno-", min_size=1, max_size=3),
    since=st.sampled_from(["1", "2", ""]),
    led_by=st.sampled_from(["", A, D]),
)


@given(st.lists(any_sample, min_size=1, max_size=MAX_WAIT_SAMPLES), st.sampled_from([ACCEPTED, LOST]))
@example([sample("ass"), *[sample("xxx")] * SETTLED_SAMPLES], ACCEPTED)
@example([SILENT, *[WELL] * SETTLED_SAMPLES], ACCEPTED)
@example([sample("ass"), sample("sas")] * SETTLED_SAMPLES, ACCEPTED)
def test_a_settled_or_sealed_verdict_requires_the_most_recent_samples_to_agree(
    samples: list[HealthSample], submitted: SubmittedSnapshot
) -> None:
    """If a cluster is settled with a visible leader, each of these samples has a leader, and it is the same.

    If it is sealed, each has a sealed node and no leader.
    """
    found, last = assess_stability(submitted, samples), samples[-SETTLED_SAMPLES:]
    if found.stability is not NOT_YET:
        assert len(last) == SETTLED_SAMPLES
    if found.stability is SETTLED and samples[-1].leader is not None:
        assert all(each.leader is not None for each in last)
        assert len({each.leadership for each in last if each.leadership}) <= 1
    if found.stability is SEALED:
        assert all(each.leader is None for each in last)
        assert all(any(node.state is NodeState.SEALED for node in each.nodes) for each in last)
    assert not found.complete or found.stability is SETTLED


def test_two_active_addresses_count_as_one_leader_only_with_the_same_leadership() -> None:
    """A leadership consists of the leader's address and the time since which it has led.

    One node appears twice if its name has both an IPv4 and an IPv6 address.
    """

    def pair(*leaderships: str) -> HealthSample:
        plain = sample("aa")
        nodes = zip(plain.nodes, leaderships, strict=True)
        return HealthSample(nodes=tuple(replace(node, leadership=each) for node, each in nodes))

    one = pair("a since 1", "a since 1")
    assert one.leader is not None
    assert one.leader.address == A
    assert one.is_led_by(Leader(address=A))
    assert one.is_led_by(Leader(address=B))
    assert not one.is_led_by(Leader(address=C))
    for other in (pair("a since 1", "a since 2"), pair("", ""), pair("a since 1", "")):
        assert other.leader is None
        assert (other.leadership, other.index) == ("", 0)
        assert not other.is_led_by(Leader(address=A))


@pytest.mark.parametrize(
    ("before", "now", "changed"),
    [
        (sample("ass"), sample("ass"), False),
        (sample("ass"), sample("ass", since="2"), True),
        (sample("ass"), sample("sas"), True),
        (sample("ass"), sample("ass", since=""), False),
        (sample("ass", since=""), sample("sas"), False),
        (sample("ass"), sample("-ss"), False),
    ],
)
def test_leadership_changed_only_if_both_samples_know_it_and_it_differs(
    before: HealthSample, now: HealthSample, changed: bool
) -> None:
    """A leadership consists of the leader's address and the time since which it has led."""
    assert leadership_changed(before, now) is changed


@pytest.mark.parametrize(
    ("before", "now", "impossible"),
    [
        (BEFORE, sample("ass", index=76), True),
        (BEFORE, sample("ass", index=76 + MIN_INDEX_INCREASE - 1), True),
        (BEFORE, sample("ass", index=76 + MIN_INDEX_INCREASE), False),
        (BEFORE, sample("ass", index=0), False),
        (sample("ass", index=0), sample("ass", index=76), False),
        (BEFORE, sample("ass", since="2", index=76), False),
        (BEFORE, sample("-as", index=76), False),
        (BEFORE, sample("ass", since="", index=76), False),
        (sample("ass", since=""), sample("ass", index=76), False),
        (BEFORE, SILENT, False),
    ],
)
def test_a_barely_moved_raft_index_under_the_same_leader_rules_out_a_restore(
    before: HealthSample, now: HealthSample, impossible: bool
) -> None:
    """A larger increase proves nothing, because other writes also advance the index."""
    assert index_rules_out_restore(replace(ACCEPTED, before=before), now) is impossible
