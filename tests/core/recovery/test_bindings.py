"""What is bound to a new accessor, and who would get in without it."""

import pytest

from bao_backup.core.recovery.bindings import Method, Survey, describe, plan_bindings
from bao_backup.core.recovery.identities import Alias, Identity, MfaRule, StoredIdentities

METHOD = Method("auth/sso/", "jwt", "old", "new", policies=("staff",))
POLICIES = {
    "staff": 'path "kv/*" { capabilities = ["read"] }',
    "more": 'path "ssh/*" { capabilities = ["read"] }',
    "less": 'path "kv/prod" { capabilities = ["deny"] }',
    "by-team": 'path "kv/{{identity.entity.metadata.team}}" { capabilities = ["deny"] }',
}
EVE, TEMPS = Alias("a1", "eve", "old", "e1"), Alias("a2", "temps", "old", "g1", of_group=True)


def stored(aliases=(EVE, TEMPS), rules=(), **entity):
    """A backup in which eve is disabled, unless `entity` says more."""
    eve = Identity("e1", "eve", **(entity or {"disabled": True}))
    groups = [
        Identity("g1", "temps", ("less",), accessor="old"),
        Identity("g2", "inner", groups=("g3",)),
        Identity("g3", "outer", ("Less",)),
    ]
    return StoredIdentities(
        [*aliases],
        [*rules],
        POLICIES,
        {"e1": eve},
        {group.id: group for group in groups},
        {"e1": [*eve.groups]},
    )


def plan(backup, aliases=(), rules=(), method=METHOD, denied=""):
    """The bindings at a server that has the backup's entities and groups."""
    return plan_bindings(
        method, backup, Survey(backup, aliases, rules, lambda _: denied, "no list", "no read")
    )


@pytest.mark.parametrize(
    ("alias", "server", "method", "why"),
    [
        (EVE, [EVE], METHOD, ""),
        (EVE, [EVE], METHOD._replace(accessor=""), ""),
        (EVE, [EVE._replace(method="auth/original/")], METHOD, ""),
        (TEMPS, [TEMPS._replace(accessor="disabled, too")], METHOD, ""),
        (EVE, [EVE, Alias("a3", "eve", "new", "g9", of_group=True)], METHOD, ""),
        (EVE, None, METHOD, "no list"),
        (EVE, [], METHOD, "no longer has the entity"),
        (EVE, [EVE, Alias("a3", "EVE", "new", "e2")], METHOD, "another entity"),
        (EVE, [EVE, Alias("a3", "evelyn", "new", "e1")], METHOD, "another name"),
        (EVE, [EVE], METHOD._replace(mismatch="another issuer"), "another issuer"),
        (TEMPS, [TEMPS._replace(method="auth/original/")], METHOD, "auth/original/ uses it"),
        (TEMPS, [TEMPS], METHOD._replace(local=True), "local"),
    ],
)
def test_an_alias_is_bound_or_its_restriction_is_lost(alias, server, method, why):
    """Never both."""
    found = plan(stored([alias]), server, method=method)
    assert [bound.id for bound in found.aliases] == ([] if why else [alias.id])
    assert [why in loss for loss in found.losses] == ([True] if why else [])


@pytest.mark.parametrize(
    ("entity", "lost"),
    [
        ({"policies": ("less",)}, "the policy less"),
        ({"groups": ("g2",)}, "the policy less"),
        ({"policies": ("more",)}, ""),
        # Each login decides anew whether it is in the method's own external group.
        ({"groups": ("g1",)}, ""),
        ({"has_metadata": True}, "the templates of the policy by-team"),
    ],
)
def test_only_a_restriction_is_a_loss(entity, lost):
    """A lost grant is counted."""
    method = METHOD._replace(policies=("staff", "by-team"))
    found = plan(stored([EVE], **entity), [EVE], method=method, denied="denied")
    assert found.losses == ([f"eve (entity eve) would get in without {lost}: denied"] if lost else [])
    assert found.unbound == ({} if lost else {"denied": 1})


BY_ACCESSOR, BY_TYPE = MfaRule("all", ("old",)), MfaRule("all", types=("jwt",))


@pytest.mark.parametrize(
    ("backup", "server", "outcome"),
    [
        ([BY_ACCESSOR], [BY_ACCESSOR], "bound"),
        ([], [BY_ACCESSOR], "bound"),
        ([BY_ACCESSOR], [MfaRule("all", ("other",))], "bound"),
        ([BY_ACCESSOR], [MfaRule("all", ("new",))], ""),
        ([BY_ACCESSOR], [MfaRule("successor", ("new",))], ""),
        ([BY_TYPE], [BY_TYPE], ""),
        ([MfaRule("all", ("other",))], None, ""),
        ([BY_ACCESSOR], None, "lost"),
        ([BY_TYPE], [], "lost"),
    ],
)
def test_mfa_rules(backup, server, outcome):
    """Those that applied to all logins of the method."""
    found = plan(stored([], backup), rules=server)
    assert (len(found.mfa_rules), len(found.losses)) == (outcome == "bound", outcome == "lost")


def test_unreadable_records_may_hold_a_restriction():
    """Not knowing is no success."""
    assert plan(StoredIdentities(unreadable=1)).losses


def test_approle_has_only_the_restored_logins_and_shows_no_role_id():
    """The name of such an alias is half of a credential."""
    aliases = [Alias(f"a{number}", f"role-id-{number}", "old", "e1") for number in range(30)]
    method = METHOD._replace(role_ids={alias.name for alias in aliases[:25]})
    survey = Survey(stored(), [], [], lambda _: "")
    warnings = [*describe(method, plan(stored(aliases), method=method), survey)]
    assert warnings[-1] == "auth/sso/: 5 more would get in without their restrictions"
    assert "role-id" not in "".join(warnings)
