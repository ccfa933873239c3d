"""Random histories of secrets before and after a backup: a restore destroys exactly what its plan names."""

import json
import random
import re
import time
from dataclasses import dataclass, field

import pytest
from tests.harness.openbao.server_program import PROGRAMS
from tests.servers.secrets.accident import SecretsSite

pytestmark = pytest.mark.servers

SECRETS = 24
#: Each event, with its weight.
EVENTS = {"put": 8, "delete": 4, "undelete": 1, "destroy": 2, "limit": 3, "lifetime": 1, "lose": 1}
LOSS = re.compile(r"the write destroys versions? (\d+)(?: to (\d+))?")


@dataclass
class Secret:
    """The model of one secret. Each value is unique."""

    name: str
    #: Each version written since the secret was last deleted entirely.
    values: dict[int, str] = field(default_factory=dict)
    brief: bool = False

    @property
    def newest(self) -> str | None:
        """Return the value of the current version, even if that version is deleted."""
        return self.values.get(len(self.values))


def live(secrets_site: SecretsSite, secret: Secret, dice: random.Random, count: int) -> None:
    """Apply random events to a secret, both on the server and in the model."""
    name = secret.name
    for event in dice.choices(list(EVENTS), list(EVENTS.values()), k=count):
        some = {"versions": [max(1, len(secret.values) - dice.randrange(2))]}
        if event == "put":
            secret.values[len(secret.values) + 1] = value = f"{dice.getrandbits(48):x}"
            secrets_site.call_api("PUT", f"two/data/{name}", {"data": {"v": value}})
        elif event == "delete":
            secrets_site.call_api("DELETE", f"two/data/{name}")
        elif event == "limit":
            secrets_site.call_api("PUT", f"two/metadata/{name}", {"max_versions": dice.randrange(4)})
        elif event == "lifetime":
            lifetime = dice.choice(("1s", "1h"))
            secret.brief |= lifetime == "1s"
            secrets_site.call_api("PUT", f"two/metadata/{name}", {"delete_version_after": lifetime})
        elif event == "lose":
            secrets_site.lose(name)
            secret.values.clear()
        else:
            secrets_site.call_api("PUT", f"two/{event}/{name}", some)


def versions(secrets_site: SecretsSite, secret: Secret) -> dict[int, bool]:
    """Return version -> whether it is recoverable, for the versions that the server lists."""
    listed = (secrets_site.read(f"two/metadata/{secret.name}") or {}).get("versions") or {}
    return {int(number): not state["destroyed"] for number, state in listed.items()}


def check(
    secrets_site: SecretsSite, secret: Secret, before: dict[int, bool], plan: str, restored: str | None
) -> bool:
    """Assert that the plan named exactly the destroyed versions. Return whether a value was written."""
    after = versions(secrets_site, secret)
    gone = [number for number, recoverable in sorted(before.items()) if recoverable and not after.get(number)]
    named = LOSS.search(plan)
    assert (named and (int(named[1]), int(named[2] or named[1]))) == (
        (gone[0], gone[-1]) if gone else None
    ), f"{secret.name}: {plan}"
    written = len(secret.values) + 1 in after
    if written:
        secret.values[len(secret.values) + 1] = restored
    return written


def recover(secrets_site: SecretsSite, secret: Secret) -> None:
    """Assert that each version which the server lists as recoverable has its value after `kv undelete`."""
    kept = [number for number, recoverable in versions(secrets_site, secret).items() if recoverable]
    if kept and not secret.brief:
        secrets_site.call_api("PUT", f"two/undelete/{secret.name}", {"versions": kept})
        for number in kept:
            answer = secrets_site.cluster.call_api("GET", f"two/data/{secret.name}?version={number}")
            assert answer["data"]["data"] == {"v": secret.values[number]}


@pytest.mark.parametrize(("server_name", "seed"), [(name, seed) for seed, name in enumerate(PROGRAMS)])
def test_after_random_edits_a_restore_destroys_exactly_the_versions_its_plan_names(
    secrets_site: SecretsSite, seed: int
) -> None:
    """The test restores a folder, then single secrets, then the folder with --overwrite."""
    dice = random.Random(seed)
    secrets = [Secret(f"s{number}") for number in range(SECRETS)]
    secrets_site.call_api("PUT", "two/config", {"max_versions": (0, 3, 2)[seed % 3]})
    for secret in secrets:
        live(secrets_site, secret, dice, dice.randrange(2, 7))
    backup = {secret.name: secret.newest for secret in secrets}
    alive = {each.name for each in secrets if not each.brief and secrets_site.read(f"two/data/{each.name}")}
    secrets_site.back_up()
    for secret in secrets:
        live(secrets_site, secret, dice, dice.randrange(1, 5))
    secrets_site.call_api("PUT", "two/config", {"max_versions": (1, 0, 2)[seed % 3]})

    seen = set()

    def restore_folder(*options: str) -> None:
        # Let short-lived versions expire, including restored ones. An expiry between the plan and the write
        # would count as a conflict.
        time.sleep(1)
        before = {secret.name: versions(secrets_site, secret) for secret in secrets}
        done = secrets_site.restore("two/", "-r", "-o", "json", *options)
        assert done.code == 0, done.err
        steps = {step["path"]: step for step in json.loads(done.out)["plan"]}
        for secret in secrets:
            name, newest = secret.name, secret.newest
            step = steps.get(f"two/{name}", {"action": "", "note": ""})
            written = check(secrets_site, secret, before[name], step["note"], backup[name])
            assert step["action"] in ("create", "overwrite") or not written
            if newest not in (None, backup[name]) and not options:
                assert not written, f"{name}: {step}"
                if name in alive and not secret.brief:
                    undo = before[name][len(secret.values)] and not secrets_site.read(f"two/data/{name}")
                    assert (step["action"], "kv undelete" in step["note"]) == ("changed", undo), step
                    seen.add("newer and deleted" if undo else "newer")
            elif name in alive and not secret.brief:
                assert secrets_site.read(f"two/data/{name}")["data"] == {"v": backup[name]}, step
            if LOSS.search(step["note"]):
                assert "writes that destroy data" in done.err
                seen.add("loss")

    restore_folder()
    for secret in dice.sample([each for each in secrets if each.name in alive], 3):
        before, current = versions(secrets_site, secret), len(secret.values)
        done = secrets_site.restore(f"two/{secret.name}")
        assert check(secrets_site, secret, before, done.err, backup[secret.name]), done.err
        assert "will be kept as an older version" not in done.err or versions(secrets_site, secret).get(
            current
        )
    restore_folder("--overwrite")
    assert seen == {"newer", "newer and deleted", "loss"}, "this seed shows too little"
    for secret in secrets:
        recover(secrets_site, secret)
