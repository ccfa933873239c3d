"""What the summary says of keys and restarts, for each kind of seal and change of keys."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace
from tests.core.restore.test_compatibility import CONTENTS, LEADER, RECEIPT

from bao_backup.core.restore.proposal import Proposal, ends_sealed, unseal_with
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.storage.objects import Stored

ONE, FIVE = Seal(type="shamir", shares=1, threshold=1), Seal(type="shamir", shares=5, threshold=3)
TRANSIT = Seal(type="transit", shares=1, threshold=1)
TODAY, THEN = "today's unseal keys", "the unseal keys of the time of the backup"


@pytest.mark.parametrize(
    ("seals", "how", "says", "keys", "all_restart"),
    [
        ((ONE, ONE), "plain, same keys", "today's unseal keys open it, as before", TODAY, False),
        ((TRANSIT, TRANSIT), "plain, same keys", "today's seal opens it, as before", "", False),
        ((ONE, ONE), "plain", "after a rekey it needs the unseal keys of that time", TODAY, False),
        ((ONE, ONE), "plain, unknown keys", "today's unseal keys is not known", TODAY, False),
        ((ONE, FIVE), "plain", "NOT today's: the server will refuse it", TODAY, False),
        ((ONE, ONE), "plain, other cluster", "NOT today's: the server will refuse it", TODAY, False),
        ((TRANSIT, ONE), "plain", "needs its own seal (transit)", TODAY, False),
        ((ONE, TRANSIT), "plain", "needs its own seal (shamir", "", False),
        ((TRANSIT, TRANSIT), "plain", "refuses the backup unless today's seal has its key", "", False),
        ((ONE, ONE), "same keys", "today's unseal keys open it, as before", TODAY, False),
        ((TRANSIT, TRANSIT), "same keys", "today's seal opens it, as before", "", False),
        ((ONE, ONE), "changed keys", "whether they are today's is not known", THEN, False),
        ((ONE, FIVE), "changed keys", "and NOT today's", THEN, False),
        ((ONE, ONE), "other cluster", "and NOT today's", THEN, True),
        ((TRANSIT, TRANSIT), "other cluster", "whether today's seal has that key is not known", "", False),
        ((ONE, TRANSIT), "changed keys", "and NOT today's seal", THEN, True),
        ((TRANSIT, ONE), "changed keys", "the backup's seal opens it (transit), and NOT today's", "", True),
        ((None, ONE), "changed keys", "which they are is not known", THEN, False),
    ],
)
def test_which_keys_open_it_afterwards(seals, how, says, keys, all_restart):
    """`seals` are the backup's and the server's. All but "plain" are forced."""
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
    assert says in proposal.keys_in_words
    assert ("as before" in proposal.keys_in_words) == ("same keys" in how)
    assert not (proposal.other_keys and "plain" in how)
    assert (unseal_with(proposal), ends_sealed(proposal)) == (keys, all_restart)
