"""How a restore's summary describes keys and restarts, for each kind of seal and key change."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace
from tests.core.restore.test_compatibility import CONTENTS, LEADER, RECEIPT

from bao_backup.core.restore.proposal import Proposal, describe_unseal_keys, ends_sealed
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.storage.objects import Stored

ONE, FIVE = Seal(type="shamir", shares=1, threshold=1), Seal(type="shamir", shares=5, threshold=3)
TRANSIT = Seal(type="transit", shares=1, threshold=1)
TODAY, THEN = "the current unseal keys", "the unseal keys from the time of the backup"


@pytest.mark.parametrize(
    ("seals", "how", "expected_text", "keys", "all_restart"),
    [
        ((ONE, ONE), "plain, same keys", "the current keys will still unseal", TODAY, False),
        ((TRANSIT, TRANSIT), "plain, same keys", "the current seal will still unseal", "", False),
        ((ONE, ONE), "plain", "after a rekey the server will refuse it", TODAY, False),
        (
            (ONE, ONE),
            "plain, unknown keys",
            "unknown: the server will refuse the backup unless",
            TODAY,
            False,
        ),
        ((ONE, FIVE), "plain", "the current ones: the server will refuse it", TODAY, False),
        ((ONE, ONE), "plain, other cluster", "the current ones: the server will refuse it", TODAY, False),
        ((TRANSIT, ONE), "plain", "needs its own seal (transit)", TODAY, False),
        ((ONE, TRANSIT), "plain", "needs its own seal (shamir", "", False),
        (
            (TRANSIT, TRANSIT),
            "plain",
            "refuses the backup unless the current seal has the backup's key",
            "",
            False,
        ),
        ((ONE, ONE), "same keys", "the current keys will still unseal", TODAY, False),
        ((TRANSIT, TRANSIT), "same keys", "the current seal will still unseal", "", False),
        ((ONE, ONE), "changed keys", "they may differ from the current ones", THEN, False),
        ((ONE, FIVE), "changed keys", "NOT the current ones", THEN, False),
        ((ONE, ONE), "other cluster", "NOT the current ones", THEN, True),
        ((TRANSIT, TRANSIT), "other cluster", "if the current seal lacks that key", "", False),
        ((ONE, TRANSIT), "changed keys", "NOT the current seal", THEN, True),
        (
            (TRANSIT, ONE),
            "changed keys",
            "the backup's seal (transit), NOT the current one;",
            "",
            True,
        ),
        ((None, ONE), "changed keys", "does not say which seal it uses", THEN, False),
    ],
)
def test_a_restores_summary_says_which_keys_or_seal_the_server_needs_afterwards(
    seals, how, expected_text, keys, all_restart
):
    """The answer depends on the backup's seal and the server's, on whether their keys match, and on force.

    `seals` holds the backup's seal and the server's. All cases but the "plain" ones use force.
    """
    inventory = replace(CONTENTS.inventory, seal=seals[0])
    proposal = Proposal(
        namespace="default",
        name="prod",
        leader=replace(LEADER, cluster_id="other") if "other cluster" in how else LEADER,
        nodes=(),
        seal=seals[1],
        stored=Stored(key="key", size=1, modified=datetime(2026, 1, 1, tzinfo=UTC)),
        location="here",
        contents=replace(CONTENTS, inventory=inventory),
        receipt=RECEIPT,
        force="plain" not in how,
        server_keys=inventory.key_generation if "same keys" in how else "" if "unknown" in how else "other",
    )
    assert expected_text in proposal.keys_in_words
    assert proposal.keys_in_words.startswith("unchanged") == ("same keys" in how)
    assert not (proposal.other_keys and "plain" in how)
    assert (describe_unseal_keys(proposal), ends_sealed(proposal)) == (keys, all_restart)
