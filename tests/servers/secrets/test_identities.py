"""An auth method is restored with the restrictions on its logins. The tests check by logging in."""

import json
import uuid
from contextlib import ExitStack, nullcontext

import pytest
from tests.harness.http_server import json_response
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.servers.secrets.accident import SecretsSite
from tests.servers.secrets.test_enable import delete_namespace

from bao_backup.api import Keys, RestoreAction, Server, open_snapshot
from bao_backup.executor.secrets import branches

pytestmark = pytest.mark.servers

ISSUER = TokenIssuer()
WHOLE = ("auth/sso/", "-r", "--enable")
ALLOW = "--allow-lost-restrictions"
#: The outcome of each user's login after `SsoSite.hire`.
RESTRICTED = {"alice": "reads", "mallory": "refused", "dan": "denied", "carol": "denied", "root": "MFA"}
METHOD_RIGHTS = {
    "sys/auth": ["read"],
    "sys/auth/*": ["read", "update", "sudo"],
    "auth/sso/*": ["create", "read", "update", "list"],
}
#: The capabilities that the command's help lists.
IDENTITY_RIGHTS = {
    "identity/entity-alias": ["update"],
    "identity/group-alias": ["update"],
    "identity/entity-alias/id": ["list"],
    "identity/group-alias/id": ["list"],
    "identity/mfa/login-enforcement/*": ["read", "update", "list"],
}


class SsoSite:
    """A JWT method at `auth/sso/`, whose role `staff` reads `vaulted/prod`."""

    def __init__(self, site, namespace=""):
        self.site, self.namespace = site, namespace

    def call_api(self, method, path, body=None):
        """Send a request as root, and return the response's data."""
        return (self.site.call_api(method, self.namespace + path, body) or {}).get("data")

    def found(self, **options):
        """Create the secret, the policies, the auth method and its role, and return self."""
        self.call_api("PUT", "sys/mounts/vaulted", {"type": "kv"})
        self.call_api("PUT", "vaulted/prod", {"v": "1"})
        self.policy("sso-staff", 'path "vaulted/*" { capabilities = ["read"] }')
        self.policy("sso-no-prod", 'path "vaulted/prod" { capabilities = ["deny"] }')
        self.enable(**options)
        self.role()
        return self

    def policy(self, name, rules):
        """Write a policy."""
        self.call_api("PUT", f"sys/policies/acl/{name}", {"policy": rules})

    def enable(self, path="sso", issuer=ISSUER, **options):
        """Enable a JWT method directly on the server, and configure it to trust the issuer, if given."""
        self.call_api("PUT", f"sys/auth/{path}", {"type": "jwt", **options})
        if issuer:
            self.call_api("PUT", f"auth/{path}/config", {"jwt_validation_pubkeys": [issuer.public_key]})

    def role(self, path="sso"):
        """Write the role `staff` directly on the server."""
        role = {"role_type": "jwt", "user_claim": "sub", "groups_claim": "groups", "bound_audiences": "bao"}
        self.call_api("PUT", f"auth/{path}/role/staff", role | {"token_policies": "sso-staff"})

    def accessor(self, path="sso"):
        """Return the method's accessor."""
        return self.call_api("GET", "sys/auth")[f"{path}/"]["accessor"]

    def entity(self, name, **fields):
        """Create an entity with an alias, and return its ID."""
        entity = self.call_api("PUT", "identity/entity", {"name": f"sso-{uuid.uuid4()}", **fields})["id"]
        alias = {"name": name, "canonical_id": entity, "mount_accessor": self.accessor()}
        self.call_api("PUT", "identity/entity-alias", alias | {"custom_metadata": {"desk": "7"}})
        return entity

    def require_mfa(self, name, **whom):
        """Create a login enforcement with a TOTP method."""
        method = self.call_api("PUT", "identity/mfa/method/totp", {"issuer": "test"})["method_id"]
        self.call_api("PUT", f"identity/mfa/login-enforcement/{name}", {"mfa_method_ids": [method], **whom})

    def hire(self, *, external=True):
        """Restrict users in each way that depends on an alias, and return name -> entity ID."""
        ids = {name: self.entity(name) for name in ("alice", "root")}
        ids |= {
            "mallory": self.entity("mallory", disabled=True),
            "dan": self.entity("dan", policies="sso-no-prod"),
        }
        admins = self.call_api(
            "PUT", "identity/group", {"name": "sso-admins", "member_entity_ids": ids["root"]}
        )["id"]
        parent = self.call_api(
            "PUT", "identity/group", {"name": "sso-all-admins", "member_group_ids": admins}
        )["id"]
        self.require_mfa("sso-admins", identity_group_ids=parent)
        if external:
            group = {"name": "sso-temps", "type": "external", "policies": "sso-no-prod"}
            alias = {"name": "temps", "canonical_id": self.call_api("PUT", "identity/group", group)["id"]}
            self.call_api("PUT", "identity/group-alias", alias | {"mount_accessor": self.accessor()})
        return ids

    def login(self, name, path="sso"):
        """Log in as a user, try to read the secret, and return the outcome as one word."""
        node = self.site.cluster.leader()
        jwt = ISSUER.issue(subject=name, audience="bao", groups=["temps"] if name == "carol" else [])
        answer = node.request("PUT", f"{self.namespace}auth/{path}/login", {"role": "staff", "jwt": jwt})
        if answer.status != 200:
            return "limited" if answer.status == 429 else "refused"
        auth = json.loads(answer.body)["auth"]
        if auth.get("mfa_requirement"):
            return "MFA"
        read = node.request("GET", f"{self.namespace}vaulted/prod", token=auth["client_token"])
        return "reads" if read.status == 200 else "denied"

    def logins(self, path="sso"):
        """Return name -> outcome of `login`, for all users."""
        return {name: self.login(name, path) for name in RESTRICTED}

    def lose(self, *paths):
        """Take the backup, and then disable the given auth methods (`sso` by default)."""
        self.site.back_up()
        for path in paths or ("sso",):
            self.call_api("DELETE", f"sys/auth/{path}")

    def has_role(self, path="sso"):
        """Return whether the role exists on the server."""
        return self.site.read(f"{self.namespace}auth/{path}/role/staff") is not None

    def restore(self, *arguments, **options):
        """Run `secrets restore`."""
        binary = ("--server-binary", str(self.site.cluster.binary))
        return self.site.restore(*arguments, *binary, "-o", "json", **options)


def tidy(site):
    """Remove the `sso-` identities, policies and rules that an `SsoSite` leaves in a shared server."""
    folders = (
        "identity/mfa/login-enforcement",
        "identity/entity/name",
        "identity/group/name",
        "sys/policies/acl",
        "sys/quotas/rate-limit",
    )
    for folder in (*folders, "identity/oidc/scope"):
        if site.status("LIST", folder) == 200:
            for name in site.call_api("LIST", folder)["data"]["keys"]:
                if name.startswith("sso-"):
                    site.call_api("DELETE", f"{folder}/{name}")


@pytest.fixture(autouse=True)
def one_throwaway_server(site, monkeypatch):
    """Share one temporary server among a test's restores of a backup, as starting it takes most time."""
    serve_backup, servers = branches.serve_backup, {}

    def shared(source, unsealed, binary):
        content = site.snapshot.read_bytes()
        if content not in servers:
            servers[content] = stack.enter_context(serve_backup(source, unsealed, binary))
        return nullcontext(servers[content])

    with ExitStack() as stack:
        monkeypatch.setattr(branches, "serve_backup", shared)
        yield


@pytest.fixture
def sso_site(site):
    """Provide an `SsoSite` in the root namespace of each product."""
    yield SsoSite(site).found()
    tidy(site)


only_openbao = pytest.mark.parametrize("site", [OPENBAO], indirect=True)


def test_aliases_are_rebound_to_their_restricted_identities_before_the_role_is_restored(sso_site):
    """Users of a restored auth method are still disabled, denied by a policy, or asked for MFA.

    The token has only the documented capabilities. If rebinding fails, the role is not written, so nobody can
    log in, and the next run finishes the restore.
    """
    ids = sso_site.hire()
    assert sso_site.logins() == RESTRICTED
    sso_site.lose()
    sso_site.site.use_token(METHOD_RIGHTS | IDENTITY_RIGHTS)

    failure = json_response(400, {"errors": ["refused by the test"]})
    for failing in ("/v1/identity/entity-alias", "/v1/identity/group-alias"):

        def fail(request, forward, failing=failing):
            return failure if request.path == failing else forward()

        with sso_site.site.proxy(fail) as proxy:
            failed = sso_site.restore(*WHOLE, to=proxy.url)
        assert (failed.code, sso_site.has_role()) == (1, False), failed.err
        if failing.endswith("entity-alias"):
            assert "rebinds the login mallory of auth/sso/ to its entity" in failed.notes.values()
            sso_site.call_api(
                "DELETE", "sys/auth/sso"
            )  # the group's alias now belongs to a second disabled method
    done = sso_site.restore(*WHOLE)
    assert (done.code, json.loads(done.out)["warnings"]) == (0, []), done.err
    assert sso_site.logins() == RESTRICTED
    aliases = sso_site.call_api("GET", f"identity/entity/id/{ids['alice']}")["aliases"]
    assert [alias["custom_metadata"] for alias in aliases] == [{"desk": "7"}] * 2


def test_restoring_one_role_into_a_manually_enabled_local_method_rebinds_its_aliases(site):
    """An entity that was disabled after the backup stays locked out too."""
    sso_site = SsoSite(site).found(local=True)
    try:
        ids = sso_site.hire(external=False)
        sso_site.lose()
        sso_site.call_api("PUT", f"identity/entity/id/{ids['alice']}", {"disabled": True})
        sso_site.enable(local=True)
        done = sso_site.restore("auth/sso/role/staff")
        assert done.code == 0, done.err
        assert sso_site.logins() == RESTRICTED | {"alice": "refused", "carol": "reads"}
    finally:
        tidy(site)


@pytest.mark.parametrize(("site", "product"), [(OPENBAO, OPENBAO), (VAULT, VAULT)], indirect=["site"])
def test_mfa_rules_and_rate_limit_quotas_are_restored_with_their_mounts(sso_site, product):
    """One MFA rule covers two disabled auth methods, which are restored one after the other.

    Both runs write the rule, since a server refuses one that names a disabled method. Afterwards both methods
    ask for MFA.
    """
    sso_site.enable("other")
    sso_site.role("other")
    sso_site.require_mfa(
        "sso-everybody", auth_method_accessors=[sso_site.accessor(), sso_site.accessor("other")]
    )
    logins = {"path": "auth/sso", "role": "staff"}
    if product == OPENBAO:  # OpenBao drops the connection if a quota names a JWT role
        logins = {"path": "auth/sso/login"}
    quotas = {
        "sso-logins": {"rate": 1, "interval": "1h", **logins},
        "sso-engine": {"path": "vaulted", "rate": 1.5, "interval": "1h", "block_interval": "1m"},
    }
    for name, quota in quotas.items():
        sso_site.call_api("PUT", f"sys/quotas/rate-limit/{name}", quota)
    before = [sso_site.site.read(f"sys/quotas/rate-limit/{name}") for name in quotas]
    sso_site.lose("sso", "other")
    sso_site.call_api("DELETE", "sys/mounts/vaulted")

    for path in ("auth/sso/", "auth/other/"):
        done = sso_site.restore(path, "-r", "--enable")
        assert (done.code, done.plan["identity/mfa/login-enforcement/sso-everybody"]) == (0, "create"), (
            done.err
        )
    assert [sso_site.login("alice", path) for path in ("other", "sso", "sso")] == ["MFA", "MFA", "limited"]
    sso_site.call_api("PUT", "sys/mounts/vaulted", {"type": "kv"})
    assert "sso-engine) is not restored: --enable" in sso_site.restore("vaulted/", "-r", "--dry-run").err
    assert sso_site.restore("vaulted/", "-r", "--enable").code == 0
    assert [sso_site.site.read(f"sys/quotas/rate-limit/{name}") for name in quotas] == before


@only_openbao
def test_without_identity_permissions_a_role_is_held_back_if_restrictions_would_be_lost(sso_site):
    """`secrets restore` does not write an auth role if users would escape a lock-out, a deny policy or MFA.

    The plan names those users, and `allow_lost_restrictions` restores the role anyway. The same token is
    enough while the entities only record logins.
    """
    assert sso_site.login("alice") == "reads"
    sso_site.call_api("PUT", "sys/quotas/rate-limit/sso-all", {"path": "auth/sso", "rate": 900})
    sso_site.lose()
    sso_site.site.use_token(METHOD_RIGHTS)
    done = sso_site.restore(*WHOLE)
    assert (done.code, sso_site.login("alice")) == (1, "reads"), done.err
    assert [path for path, action in done.plan.items() if action == "left out"] == [
        "sys/quotas/rate-limit/sso-all"
    ]
    again = sso_site.restore(*WHOLE)  # the token cannot see whether somebody has created the quota since
    assert (again.code, "sso-all) is not restored: permission denied" in again.err) == (0, True)

    sso_site.call_api("DELETE", "sys/auth/sso")
    sso_site.enable()
    sso_site.role()
    sso_site.hire()
    sso_site.lose()
    refused = sso_site.restore(*WHOLE)
    assert (refused.code, refused.plan["auth/sso/role/staff"], sso_site.has_role()) == (1, "left out", False)
    losses = [text for text in json.loads(refused.out)["warnings"] if "could log in" in text]
    assert sorted(text.split()[1] for text in losses) == ["dan", "mallory", "root", "the"]
    assert all("the token needs list on identity/entity-alias/id" in text for text in losses)
    assert ALLOW in refused.err.splitlines()[-1]

    site = sso_site.site
    server = Server(tuple(site.cluster.addresses), site.token, site.cluster.ca_file)
    backup = open_snapshot(site.snapshot, Keys(unseal_keys=site.keys))
    options = {"server_binary": site.cluster.binary, "allow_lost_restrictions": True}
    plan = backup.restore("auth/sso/role/staff", server, confirm=lambda _: True, **options)
    assert (plan.counts[RestoreAction.CREATE], sso_site.login("mallory")) == (1, "reads")
    assert any("mallory" in text for text in plan.warnings)


def test_a_role_is_held_back_until_the_token_may_rebind_the_group_aliases(sso_site):
    """`secrets restore` exits 1 and does not write the auth role.

    A login before the rebinding would get a new entity permanently. After root has restored the method, a run
    with the limited token succeeds too.
    """
    site = sso_site.site
    sso_site.call_api("PUT", "auth/sso/role/staff", {"role_type": "jwt", "token_policies": "default"})
    group = {"name": "sso-temps", "type": "external", "policies": "sso-staff"}
    alias = {"name": "temps", "canonical_id": sso_site.call_api("PUT", "identity/group", group)["id"]}
    sso_site.call_api("PUT", "identity/group-alias", alias | {"mount_accessor": sso_site.accessor()})
    sso_site.lose()
    site.use_token(METHOD_RIGHTS)
    limited = site.token.read_text()

    refused = sso_site.restore(*WHOLE)
    assert (refused.code, refused.plan["auth/sso/role/staff"], sso_site.has_role()) == (1, "left out", False)
    assert "identity/" in refused.notes["auth/sso/role/staff"]
    assert sso_site.restore(*WHOLE, ALLOW, "--dry-run").plan["auth/sso/role/staff"] == "create"
    for token in (site.cluster.root_token, limited):
        site.token.write_text(token)
        done = sso_site.restore(*WHOLE)
        assert (done.code, sso_site.login("carol"), sso_site.login("alice")) == (0, "reads", "denied"), (
            done.err
        )


@pytest.mark.parametrize("site", [VAULT], indirect=True)
def test_a_second_run_with_identity_permissions_rebinds_the_aliases_of_an_ldap_method(site):
    """`secrets restore` exits 1 until the LDAP method is configured by hand.

    Nobody logs in, so the LDAP address is never contacted.
    """
    config = {"url": "ldap://127.0.0.1:9", "userdn": "ou=people"}
    site.call_api("PUT", "sys/auth/sso", {"type": "ldap"})
    site.call_api("PUT", "auth/sso/config", config)
    sso_site = SsoSite(site)
    try:
        entity = sso_site.entity("ada", policies="sso-staff")
        sso_site.lose()
        site.use_token(METHOD_RIGHTS)
        refused = sso_site.restore(*WHOLE)
        assert (refused.code, "identity/" in refused.err.splitlines()[-1]) == (1, True), refused.err
        site.token.write_text(site.cluster.root_token)
        bound = sso_site.restore(*WHOLE)
        assert (bound.code, bound.plan["auth/sso/"]) == (1, "left out"), bound.err
        aliases = sso_site.call_api("GET", f"identity/entity/id/{entity}")["aliases"]
        assert sso_site.accessor() in [alias["mount_accessor"] for alias in aliases]
        site.call_api("PUT", "auth/sso/config", config)
        done = sso_site.restore(*WHOLE)
        assert (done.code, done.plan) == (0, {"auth/sso/": "not compared"}), done.err
    finally:
        tidy(site)


@only_openbao
def test_a_new_entity_for_a_disabled_user_blocks_the_role_and_is_not_merged(sso_site):
    """Two users got new entities by logging in after the auth method was lost. Neither alias is rebound.

    `secrets restore` does not write the role until the formerly disabled user's new entity is disabled too.
    """
    ids = sso_site.hire()
    sso_site.lose()
    sso_site.enable()
    sso_site.role()
    assert [sso_site.login(name) for name in ("alice", "mallory")] == ["reads", "reads"]
    sso_site.call_api("DELETE", "auth/sso/role/staff")

    refused = sso_site.restore(*WHOLE)
    assert (refused.code, sso_site.has_role()) == (1, False)
    assert "without being disabled: another entity already has this name" in refused.err
    lookup = {"alias_name": "mallory", "alias_mount_accessor": sso_site.accessor()}
    new = sso_site.call_api("PUT", "identity/lookup/entity", lookup)["id"]
    assert new != ids["mallory"]
    sso_site.call_api("PUT", f"identity/entity/id/{new}", {"name": "sso-mallory", "disabled": True})
    done = sso_site.restore(*WHOLE)
    assert (done.code, sso_site.logins()) == (0, RESTRICTED), done.err
    assert "2 aliases are not rebound" in done.err


def test_restore_exits_1_if_restrictions_refer_to_an_accessor_that_is_in_no_backup(sso_site):
    """An entity was disabled and an MFA rule added while the auth method had a second, later accessor.

    The method was then disabled again. `secrets restore` fails although the role already exists, unless
    --allow-lost-restrictions is given.
    """
    sso_site.lose()
    sso_site.enable()
    sso_site.entity("mallory", disabled=True)
    sso_site.require_mfa("sso-later", auth_method_accessors=sso_site.accessor())
    second = sso_site.accessor()
    sso_site.call_api("DELETE", "sys/auth/sso")
    sso_site.enable()
    sso_site.role()

    failed = sso_site.restore(*WHOLE)
    assert (failed.code, {*failed.plan.values()}) == (1, {"unchanged"}), failed.err
    for lost in ("being disabled", "the MFA rule sso-later"):
        assert f"could log in without {lost}: it refers to {second}" in failed.err
    assert ALLOW in failed.err.splitlines()[-1]
    assert sso_site.restore(*WHOLE, ALLOW).code == 0


def test_a_role_is_held_back_if_the_groups_or_policies_restricting_users_were_deleted(sso_site):
    """`secrets restore` exits 1 without writing the auth role, and names the affected users.

    The entities still exist, but rebinding their aliases would not bring back a deny policy or MFA.
    """
    ids = sso_site.hire(external=False)
    sso_site.call_api("PUT", "identity/group", {"name": "sso-temps", "policies": "sso-no-prod"})
    sso_site.call_api("PUT", "identity/group/name/sso-temps", {"member_entity_ids": ids["alice"]})
    sso_site.lose()
    for path in ("identity/group/name/sso-temps", "identity/group/name/sso-all-admins"):
        sso_site.call_api("DELETE", path)
    sso_site.call_api("DELETE", "sys/policies/acl/sso-no-prod")

    refused = sso_site.restore(*WHOLE)
    assert (refused.code, sso_site.has_role()) == (1, False), refused.err
    losses = [text for text in json.loads(refused.out)["warnings"] if "could log in" in text]
    assert sorted(text.split()[1] for text in losses) == ["alice", "dan", "root"]


@only_openbao
def test_a_role_is_held_back_until_its_deleted_deny_policy_is_restored(sso_site):
    """`secrets restore` exits 1 without writing the role, although its auth method was never disabled."""
    both = {"role_type": "jwt", "token_policies": "sso-staff,sso-no-prod"}
    sso_site.call_api("PUT", "auth/sso/role/staff", both)
    sso_site.site.back_up()
    for path in ("auth/sso/role/staff", "sys/policies/acl/sso-no-prod"):
        sso_site.call_api("DELETE", path)

    refused = sso_site.restore("auth/sso/role/staff")
    assert (refused.code, sso_site.has_role()) == (1, False), refused.err
    assert "sys/policies/acl/sso-no-prod" in refused.notes["auth/sso/role/staff"]
    assert sso_site.restore("sys/policies/acl/sso-no-prod").code == 0
    assert (sso_site.restore("auth/sso/role/staff").code, sso_site.login("alice")) == (0, "denied")


@only_openbao
def test_restoring_into_another_method_rebinds_aliases_only_if_it_trusts_the_same_issuer(sso_site):
    """Otherwise another issuer's users would get these entities.

    A group alias stays with the original method while that exists, so the restore also needs
    --allow-lost-restrictions.
    """
    sso_site.hire()
    sso_site.call_api("PUT", "sys/quotas/rate-limit/sso-all", {"path": "auth/sso", "rate": 900})
    sso_site.site.back_up()
    sso_site.enable("other", TokenIssuer())
    into = ("auth/sso/role/staff", "--into", "auth/other/role/staff")
    foreign = sso_site.restore(*into)
    assert (foreign.code, foreign.plan) == (1, {"auth/other/role/staff": "left out"})
    assert "a different configuration (different jwt_validation_pubkeys" in foreign.err
    assert "sso-all) does not apply to auth/other/" in foreign.err

    sso_site.call_api("PUT", "auth/other/config", {"jwt_validation_pubkeys": [ISSUER.public_key]})
    beside = sso_site.restore(*into)
    assert (beside.code, sso_site.has_role("other"), sso_site.logins()) == (1, False, RESTRICTED)
    assert "the members of temps (group sso-temps) could log in without the policy sso-no-prod" in beside.err
    assert sso_site.restore(*into, ALLOW).code == 0
    assert [sso_site.login(name, "other") for name in ("alice", "mallory", "root")] == [
        "reads",
        "refused",
        "MFA",
    ]


@only_openbao
def test_templates_with_the_old_accessor_are_reported_and_a_deny_holds_back_the_role(sso_site):
    """A restored auth method gets a new accessor, but a policy, an OIDC scope and an SSH role use the old.

    `secrets restore` names all three, and writes the auth role only once the denying policy uses the new
    accessor.
    """
    rules = """
        path "vaulted/*" { capabilities = ["read"] }
        path "vaulted/{{identity.entity.aliases.%s.name}}" { capabilities = ["deny"] }
    """
    old = sso_site.accessor()
    sso_site.policy("sso-staff", rules % old)
    template = f'{{"login": {{{{identity.entity.aliases.{old}.name}}}}}}'
    sso_site.call_api("PUT", "identity/oidc/scope/sso-login", {"template": template})
    sso_site.call_api("PUT", "sys/mounts/hosts", {"type": "ssh"})
    users = {"allowed_users": f"{{{{identity.entity.aliases.{old}.name}}}}", "allowed_users_template": True}
    sso_site.call_api("PUT", "hosts/roles/own", {"key_type": "ca", "allow_user_certificates": True, **users})
    sso_site.lose()

    refused = sso_site.restore(*WHOLE)
    assert (refused.code, sso_site.has_role()) == (1, False), refused.err
    for named in ("sys/policies/acl/sso-staff", "identity/oidc/scope/sso-login", "hosts/roles/own"):
        assert named in refused.err
    sso_site.policy("sso-staff", rules % sso_site.accessor())
    done = sso_site.restore(*WHOLE)
    assert (done.code, "acl/sso-staff" in done.err, "hosts/roles/own" in done.err) == (0, False, True)
    assert (sso_site.login("alice"), sso_site.login("prod")) == ("reads", "denied")


@only_openbao
def test_roles_are_restored_with_their_mfa_rules_but_refused_in_a_deleted_namespace(site):
    """Entities outlive an auth method, but not their namespace.

    Without the entities, a restored role would let users log in without MFA. The namespace's quota is present
    after the refused restore.
    """
    site.call_api("PUT", "sys/namespaces/firm", {})
    try:
        sso_site = SsoSite(site, "firm/").found()
        sso_site.hire()
        sso_site.enable("other")
        sso_site.role("other")
        sso_site.require_mfa("sso-other", auth_method_accessors=sso_site.accessor("other"))
        site.call_api("PUT", "sys/quotas/rate-limit/sso-firm", {"path": "firm/", "rate": 900})
        sso_site.lose("sso", "other")
        done = sso_site.restore("firm/", "-r", "--enable")
        assert (done.code, sso_site.logins(), sso_site.login("alice", "other")) == (0, RESTRICTED, "MFA"), (
            done.err
        )

        delete_namespace(site, "sys/namespaces/firm")
        refused = sso_site.restore("firm/", "-r", "--enable")
        assert (refused.code, sso_site.has_role(), sso_site.has_role("other")) == (1, False, False)
        assert "all users could log in without the MFA rule sso-other" in refused.err
        assert site.read("sys/quotas/rate-limit/sso-firm")["path"] == "firm/"
    finally:
        delete_namespace(site, "sys/namespaces/firm")


@only_openbao
def test_disabled_entities_stay_locked_out_after_restoring_approle_and_userpass(sso_site):
    """An AppRole alias is the role ID, which is not printed.

    A userpass user who is created again by hand after the restore is still locked out.
    """
    site = sso_site.site
    for kind, name in (("approle", "the-role-id"), ("userpass", "ada")):
        site.call_api("PUT", f"sys/auth/{kind}-2", {"type": kind})
        entity = site.call_api("PUT", "identity/entity", {"name": f"sso-{name}", "disabled": True})["data"][
            "id"
        ]
        accessor = site.read("sys/auth")[f"{kind}-2/"]["accessor"]
        site.call_api(
            "PUT", "identity/entity-alias", {"name": name, "canonical_id": entity, "mount_accessor": accessor}
        )
    for name in ("the-role-id", "another"):
        role = {"role_id": name, "bind_secret_id": False, "token_bound_cidrs": "127.0.0.1"}
        site.call_api("PUT", f"auth/approle-2/role/{name[:3]}", role)
    site.call_api("PUT", "auth/userpass-2/users/ada", {"password": "old"})
    sso_site.lose("approle-2", "userpass-2")

    done = sso_site.restore("auth/approle-2/", "-r", "--enable")
    assert (done.code, "the-role-id" in done.out + done.err) == (0, False), done.err
    logins = [
        site.status("PUT", "auth/approle-2/login", {"role_id": name}) for name in ("the-role-id", "another")
    ]
    assert logins == [403, 200]
    sso_site.restore("auth/userpass-2/", "-r", "--enable")
    site.call_api("PUT", "auth/userpass-2/users/ada", {"password": "new"})
    assert site.status("PUT", "auth/userpass-2/login/ada", {"password": "new"}) == 403


@pytest.mark.parametrize("site", [VAULT], indirect=True)
def test_a_vault_role_is_held_back_in_openbao_until_equivalent_entities_exist(
    sso_site, cluster_of, tmp_path, capfd
):
    """`secrets restore` does not write the auth role while users would escape a lock-out, a deny or MFA."""
    sso_site.hire()
    sso_site.site.back_up()
    target = SsoSite(SecretsSite(cluster_of(OPENBAO, 1), tmp_path, capfd))
    target.site.keys.write_text(sso_site.site.cluster.unseal_key)
    arguments = (*WHOLE, "--server-binary", str(sso_site.site.cluster.binary))
    try:
        target.found()
        target.call_api("DELETE", "sys/auth/sso")
        refused = target.site.restore(*arguments)
        assert (refused.code, target.has_role()) == (1, False)
        assert refused.err.count("could log in without") == 4
        target.hire()
        done = target.site.restore(*arguments)
        assert (done.code, target.logins()) == (0, RESTRICTED), done.err
    finally:
        tidy(target.site)
        for path in ("sys/auth/sso", "sys/mounts/vaulted"):
            target.call_api("DELETE", path)
