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
        ((ONE, ONE), "plain", "today's unseal keys open it, as before", TODAY, False),
        ((TRANSIT, ONE), "plain", "today's unseal keys open it, as before", TODAY, False),
        ((ONE, TRANSIT), "plain", "today's seal opens it, as before", "", False),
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
        leader=replace(LEADER, cluster_id="other") if how == "other cluster" else LEADER,
        nodes=(),
        seal=seals[1],
        stored=Stored(key="key", size=1, modified=datetime(2026, 1, 1, tzinfo=UTC)),
        location="here",
        contents=replace(CONTENTS, inventory=inventory),
        receipt=RECEIPT,
        force=how != "plain",
        server_keys=inventory.key_generation if how == "same keys" else "other",
    )
    assert says in proposal.keys_in_words
    assert (unseal_with(proposal), ends_sealed(proposal)) == (keys, all_restart)
