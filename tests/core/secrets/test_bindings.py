"""Which aliases and MFA rules are rebound to a new accessor, and who could log in without restrictions.

A *loss* is a restriction, such as a deny policy or an MFA rule, that would not apply after the restore.
"""

import pytest

from bao_backup.core.secrets.bindings import (
    LiveIdentities,
    RestoredAuthMethod,
    binding_warnings,
    deleted_restricting_policies,
    plan_bindings,
)
from bao_backup.core.secrets.identities import Alias, Identity, MfaRule, StoredIdentities

METHOD = RestoredAuthMethod("auth/sso/", "jwt", "old", "new", role_policies=[frozenset({"staff"})])
POLICIES = {
    "staff": 'path "kv/*" { capabilities = ["read"] }',
    "more": 'path "ssh/*" { capabilities = ["read"] }',
    "less": 'path "kv/prod" { capabilities = ["deny"] }',
    "by-team": 'path "kv/{{identity.entity.metadata.team}}" { capabilities = ["deny"] }',
    "own": 'path "kv/{{identity.entity.aliases.old.name}}/*" { capabilities = ["list"] }',
    "nested": """
        path "ssh/{{identity.entity.aliases.old.name}}/*" { capabilities = ["read", "update"] }
        path "ssh/{{identity.entity.aliases.old.name}}/ca" { capabilities = ["read"] }
    """,
    "lists-prod": 'path "kv/prod" { capabilities = ["list"] }',
    "reads-prod": 'path "kv/prod" { capabilities = ["read"] }',
}
EVE, TEMPS = Alias("a1", "eve", "old", "e1"), Alias("a2", "temps", "old", "g1", is_group_alias=True)


def stored(aliases=(EVE, TEMPS), rules=(), **entity):
    """Return a backup's identities. The entity eve is disabled, unless `entity` gives other fields."""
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


class Live:
    """A server's identity directory: that of `stored`, without the groups and policies in `deleted`."""

    def __init__(self, stored, deleted=(), hidden=""):
        self.entity, self.group, self.policy = stored.entity, stored.group, stored.policy
        self.is_group_missing = self.is_policy_missing = deleted.__contains__
        self.unreadable_reason = lambda _: hidden


def plan(backup, aliases=(), rules=(), method=METHOD, denied="", live=None):
    """Plan the bindings for a server that has the backup's entities and groups, unless `live` is given."""
    reasons = ("no list" if aliases is None else "", "no read" if rules is None else "")
    survey = LiveIdentities(
        live or Live(backup), aliases, rules, lambda _: denied, *reasons, {"new", "auth_jwt_on"}
    )
    return plan_bindings(method, backup, survey)


@pytest.mark.parametrize(
    ("alias", "server", "method", "why"),
    [
        (EVE, [EVE], METHOD, ""),
        (EVE, [EVE], METHOD._replace(accessor=""), ""),
        (EVE, [EVE._replace(method="auth/original/")], METHOD, ""),
        (TEMPS, [TEMPS._replace(accessor="disabled, too")], METHOD, ""),
        (EVE, [EVE, Alias("a3", "eve", "new", "g9", is_group_alias=True)], METHOD, ""),
        (EVE, None, METHOD, "no list"),
        (EVE, [], METHOD, "no longer has the entity"),
        (EVE, [EVE, Alias("a3", "EVE", "new", "e2")], METHOD, "another entity"),
        (EVE, [EVE, Alias("a3", "evelyn", "new", "e1")], METHOD, "a different name"),
        (EVE, [EVE], METHOD._replace(mismatch="another issuer"), "another issuer"),
        (TEMPS, [TEMPS._replace(method="auth/original/")], METHOD, "auth/original/ uses it"),
        (TEMPS, [TEMPS], METHOD._replace(local=True), "local"),
    ],
)
def test_a_restricted_alias_is_either_rebound_or_reported_as_a_loss_with_the_reason(
    alias, server, method, why
):
    """A restored auth method has a new accessor, to which its identity aliases must be bound again.

    The alias belongs to a disabled entity, or to a group with a deny policy. A loss is a warning that a login
    would escape that restriction.
    """
    found = plan(stored([alias]), server, method=method)
    assert [bound.id for bound in found.aliases] == ([] if why else [alias.id])
    assert [why in loss for loss in found.losses] == ([True] if why else [])


@pytest.mark.parametrize(
    ("entity", "lost"),
    [
        ({"policies": ("less",)}, "the policy less"),
        ({"groups": ("g2",)}, "the policy less"),
        ({"policies": ("more",)}, ""),
        # Membership in the method's own external group is decided again at each login.
        ({"groups": ("g1",)}, ""),
        ({"has_metadata": True}, "the templates of the policy by-team"),
    ],
)
def test_an_alias_that_cannot_be_rebound_is_a_loss_only_if_its_entity_is_restricted(entity, lost):
    """When an auth method is restored, a loss warns that a login would escape, say, a deny policy.

    An alias that would lose only grants is merely counted as unbound.
    """
    method = METHOD._replace(role_policies=[frozenset({"staff", "by-team"})])
    found = plan(stored([EVE], **entity), [EVE], method=method, denied="denied")
    assert found.losses == ([f"eve (entity eve) could log in without {lost}: denied"] if lost else [])
    assert found.unbound == ({} if lost else {"denied": 1})


@pytest.mark.parametrize(
    ("alias", "entity", "server", "denied", "needed"),
    [
        (EVE, {"policies": ("more",)}, None, "", True),
        (EVE, {"policies": ("more",)}, [EVE], "denied", True),
        (EVE, {"groups": ("g4",)}, None, "", True),
        (TEMPS._replace(owner="g4"), {}, None, "", True),
        (EVE, {"groups": ()}, None, "", False),
        (EVE, {"policies": ("more",)}, [EVE], "", False),
        # The alias is already bound, or no token could bind it.
        (EVE, {"policies": ("more",)}, [EVE, EVE._replace(id="a3", accessor="new")], "denied", False),
        (EVE, {"policies": ("more",)}, [], "denied", False),
    ],
)
def test_a_plan_needs_more_permissions_if_the_token_cannot_rebind_an_alias_with_grants(
    alias, entity, server, denied, needed
):
    """Restoring an auth method binds its identity aliases to the new accessor.

    An entity without policies or groups only records logins, so it does not set `needs_permissions`.
    """
    found = plan(stored([alias], **entity), server, denied=denied)
    assert (found.needs_permissions, found.losses) == (needed, [])


@pytest.mark.parametrize(
    ("roles", "of_entity", "lost"),
    [
        (["own staff"], "more", True),
        (["own", "staff"], "more", False),
        (["staff"], "more", False),
        (["staff"], "own", True),
        (["own", "staff"], "staff", True),
        (["nested"], "more", False),
        (["nested more"], "more", False),
        (["staff", "reads-prod"], "lists-prod", True),
        (["staff reads-prod"], "lists-prod", False),
    ],
)
def test_a_narrow_policy_path_is_a_lost_restriction_only_if_it_limits_the_same_token(roles, of_entity, lost):
    """An auth method is restored, but a user's alias cannot be bound to its new accessor.

    The plan warns if the user thereby escapes a narrower rule. A token has the policies of one role, plus
    those of its entity.
    """
    method = METHOD._replace(role_policies=[frozenset(role.split()) for role in roles])
    found = plan(stored([EVE], policies=(of_entity,)), [EVE], method=method, denied="denied")
    assert bool(found.losses) == lost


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
def test_an_mfa_rule_that_no_longer_covers_a_restored_auth_method_is_rebound_or_lost(backup, server, outcome):
    """A rule that covered all logins of the method is bound to the method's new accessor.

    It is reported as lost if it cannot be read, or if it is gone and no other rule covers the method.
    """
    found = plan(stored([], backup), rules=server)
    assert (len(found.mfa_rules), len(found.losses)) == (outcome == "bound", outcome == "lost")


@pytest.mark.parametrize(
    ("accessor", "lost"),
    [
        ("auth_jwt_later", True),
        ("auth_oidc_later", True),
        ("auth_userpass_later", False),
        ("auth_jwt_on", False),
        ("auth_jwt_other", False),
    ],
)
def test_aliases_and_mfa_rules_of_a_short_lived_auth_method_are_reported_but_not_bound(accessor, lost):
    """A restore finds them on a method of the same type that was enabled after the backup, then disabled.

    They are not bound to the restored method, since that method may have trusted other users. Nothing is
    reported for a method of another type, one that is still enabled, or one that the backup knows.
    """
    method, rule = METHOD._replace(backup_accessors={"auth_jwt_other"}), MfaRule("all", (accessor,))
    found = plan(stored([]), [EVE._replace(accessor=accessor)], [rule], method)
    assert (found.aliases, found.mfa_rules) == ([], [])
    assert [accessor in loss for loss in found.losses] == [True, True] * lost


@pytest.mark.parametrize(
    "server", [[EVE, EVE._replace(id="a3", accessor="auth_jwt_2")], [EVE._replace(id="a3")]]
)
def test_a_duplicated_or_recreated_alias_is_bound_once_without_a_loss(server):
    """Restoring an auth method binds the alias to the new accessor, and warns of no lost restriction.

    An earlier restore leaves a duplicate. Someone may also have deleted and recreated the alias.
    """
    found = plan(stored([EVE]), server)
    assert (len(found.aliases), found.losses, found.unbound) == (1, [], {})


def test_a_group_alias_that_an_earlier_restore_moved_is_rebound_without_a_loss():
    """Restoring an auth method plans to bind the alias again, and warns of no lost restriction.

    No warning is needed, since a member joins the external group again at the next login.
    """
    backup, live = stored([TEMPS]), stored(groups=("g1",))
    live.groups["g1"] = live.groups["g1"]._replace(accessor="auth_jwt_2")
    found = plan(backup, [alias._replace(accessor="auth_jwt_2") for alias in (EVE, TEMPS)], live=Live(live))
    assert ([alias.id for alias in found.aliases], found.losses) == ([TEMPS.id], [])


OF_EVE, OF_GROUP = MfaRule("otp", identities=("e1",)), MfaRule("otp", identities=("g2",))


@pytest.mark.parametrize("bound", [[], [EVE._replace(id="a3", accessor="new")]])
@pytest.mark.parametrize(
    ("before", "now", "deleted", "rules", "lost"),
    [
        ({"groups": ("g2",)}, {"groups": ()}, ["g2"], ([], []), "the policy less"),
        ({"groups": ("g2",)}, {"groups": ("g2",)}, ["g3"], ([], []), "the policy less"),
        ({"groups": ("g2",)}, {"groups": ("g2",)}, ["less"], ([], []), "the policy less"),
        ({"groups": ("g2",)}, {"groups": ("g3",)}, ["g2"], ([OF_GROUP], [OF_GROUP]), "the MFA rule otp"),
        ({"groups": ()}, {"groups": ()}, [], ([OF_EVE], []), "the MFA rule otp"),
        # The restriction was lifted on purpose, or replaced.
        ({"groups": ("g2",)}, {"groups": ()}, [], ([OF_GROUP], [OF_GROUP]), ""),
        ({"groups": ("g2",)}, {"policies": ("less",)}, ["g2"], ([], []), ""),
        ({"groups": ("g2",)}, {"disabled": True}, ["g2"], ([], []), ""),
        ({"policies": ("more",)}, {"policies": ("more",)}, ["more"], ([], []), ""),
        ({"groups": ()}, {"groups": ()}, [], ([OF_EVE], [OF_EVE._replace(name="new")]), ""),
        ({"groups": ()}, {"groups": ()}, [], ([OF_EVE], [BY_TYPE]), ""),
    ],
)
def test_a_restricting_group_policy_or_mfa_rule_deleted_since_the_backup_is_reported(
    before, now, deleted, rules, lost, bound
):
    """Restoring an auth method warns that a user could log in without the deleted deny policy or MFA rule.

    `terraform destroy` deletes these, and leaves the entities that logins created. A second restore, which
    finds the alias already bound, still reports the loss. A restriction that was replaced, or lifted by
    leaving the group, is not reported.
    """
    found = plan(
        stored([EVE], rules[0], **before), [EVE, *bound], rules[1], live=Live(stored(**now), deleted)
    )
    expected = [f"eve (entity eve) could log in without {lost}"] if lost else []
    assert [loss.partition(":")[0] for loss in found.losses] == expected


@pytest.mark.parametrize(
    ("policies", "deleted", "lost"),
    [
        (["staff", "less"], ["less"], ["less"]),
        (["staff", "less"], ["staff", "less"], []),
        (["more", "less"], ["less"], []),
        (["staff", "more"], ["more"], []),
    ],
)
def test_a_deleted_policy_is_a_lost_restriction_only_if_it_limited_a_remaining_policy(
    policies, deleted, lost
):
    """A restored role names a deleted policy, which is reported only if it limited one that remains.

    This allows roles to be restored before their policies.
    """
    assert deleted_restricting_policies(policies, Live(stored(), deleted)) == lost


def test_an_entity_that_is_neither_bound_nor_readable_is_reported_as_unchecked():
    """An auth method is restored, but the token may neither bind the entity's alias nor read the entity.

    The entity may have been disabled after the backup.
    """
    backup = stored([EVE], groups=())
    live = Live(backup, hidden="no read on entities")
    assert plan(backup, [EVE], live=live).unchecked_reason == ""
    assert plan(backup, [EVE], live=live, denied="denied").unchecked_reason == "no read on entities"


def test_an_unreadable_identity_record_is_reported_as_a_possibly_lost_restriction():
    """When an auth method is restored, such a record in the backup might have limited a user's access."""
    assert plan(StoredIdentities(unreadable=1)).losses


def test_approle_loss_warnings_cover_only_restored_roles_and_hide_the_role_ids():
    """A restore warns of roles that could log in without their restrictions, such as a disabled entity.

    An AppRole alias is named after the role ID, which is half of a credential.
    """
    aliases = [Alias(f"a{number}", f"role-id-{number}", "old", f"e{number}") for number in range(30)]
    method = METHOD._replace(role_ids={alias.name for alias in aliases[:25]})
    backup = stored(aliases)
    backup.entities = {alias.owner: Identity(alias.owner, alias.owner, disabled=True) for alias in aliases}
    warnings = [*binding_warnings(method, plan(backup, method=method))]
    assert warnings[-1] == "auth/sso/: 5 more could log in without their restrictions"
    assert "role-id" not in "".join(warnings)
