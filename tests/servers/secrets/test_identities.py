"""An auth method comes back with what restricted its logins. Judged by logging in."""

import json
import uuid
from contextlib import ExitStack, nullcontext

import pytest
from tests.harness.http_server import json_response
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.servers.secrets.accident import Accident
from tests.servers.secrets.test_enable import delete_namespace

from bao_backup.api import Keys, RestoreAction, Server, open_snapshot
from bao_backup.executor.secrets import branches

pytestmark = pytest.mark.servers

ISSUER = TokenIssuer()
WHOLE = ("auth/sso/", "-r", "--enable")
ALLOW = "--allow-lost-restrictions"
#: What `Company.hire` makes of each person's login.
RESTRICTED = {"alice": "reads", "mallory": "refused", "dan": "denied", "carol": "denied", "root": "MFA"}
METHOD_RIGHTS = {
    "sys/auth": ["read"],
    "sys/auth/*": ["read", "update", "sudo"],
    "auth/sso/*": ["create", "read", "update", "list"],
}
#: As the help names them.
IDENTITY_RIGHTS = {
    "identity/entity-alias": ["update"],
    "identity/group-alias": ["update"],
    "identity/entity-alias/id": ["list"],
    "identity/group-alias/id": ["list"],
    "identity/mfa/login-enforcement/*": ["read", "update", "list"],
}


class Company:
    """A JWT method at `auth/sso/`, whose role `staff` reads `vaulted/prod`."""

    def __init__(self, site, namespace=""):
        self.site, self.namespace = site, namespace

    def ask(self, method, path, body=None):
        """One request as root. Returns its data."""
        return (self.site.ask(method, self.namespace + path, body) or {}).get("data")

    def found(self, **options):
        """Set up the secret, the policies and the method."""
        self.ask("PUT", "sys/mounts/vaulted", {"type": "kv"})
        self.ask("PUT", "vaulted/prod", {"v": "1"})
        self.policy("sso-staff", 'path "vaulted/*" { capabilities = ["read"] }')
        self.policy("sso-no-prod", 'path "vaulted/prod" { capabilities = ["deny"] }')
        self.enable(**options)
        self.role()
        return self

    def policy(self, name, rules):
        """Write a policy."""
        self.ask("PUT", f"sys/policies/acl/{name}", {"policy": rules})

    def enable(self, path="sso", issuer=ISSUER, **options):
        """Enable a method by hand."""
        self.ask("PUT", f"sys/auth/{path}", {"type": "jwt", **options})
        if issuer:
            self.ask("PUT", f"auth/{path}/config", {"jwt_validation_pubkeys": [issuer.public_key]})

    def role(self, path="sso"):
        """Write the role by hand."""
        role = {"role_type": "jwt", "user_claim": "sub", "groups_claim": "groups", "bound_audiences": "bao"}
        self.ask("PUT", f"auth/{path}/role/staff", role | {"token_policies": "sso-staff"})

    def accessor(self, path="sso"):
        """The method's accessor."""
        return self.ask("GET", "sys/auth")[f"{path}/"]["accessor"]

    def entity(self, name, **fields):
        """An entity with an alias. Returns its id."""
        entity = self.ask("PUT", "identity/entity", {"name": f"sso-{uuid.uuid4()}", **fields})["id"]
        alias = {"name": name, "canonical_id": entity, "mount_accessor": self.accessor()}
        self.ask("PUT", "identity/entity-alias", alias | {"custom_metadata": {"desk": "7"}})
        return entity

    def require_mfa(self, name, **whom):
        """A login enforcement with a TOTP method."""
        method = self.ask("PUT", "identity/mfa/method/totp", {"issuer": "test"})["method_id"]
        self.ask("PUT", f"identity/mfa/login-enforcement/{name}", {"mfa_method_ids": [method], **whom})

    def hire(self, *, external=True):
        """Restrict people in each way that goes through an alias. Returns the ids of their entities."""
        ids = {name: self.entity(name) for name in ("alice", "root")}
        ids |= {
            "mallory": self.entity("mallory", disabled=True),
            "dan": self.entity("dan", policies="sso-no-prod"),
        }
        admins = self.ask("PUT", "identity/group", {"name": "sso-admins", "member_entity_ids": ids["root"]})[
            "id"
        ]
        parent = self.ask("PUT", "identity/group", {"name": "sso-all-admins", "member_group_ids": admins})[
            "id"
        ]
        self.require_mfa("sso-admins", identity_group_ids=parent)
        if external:
            group = {"name": "sso-temps", "type": "external", "policies": "sso-no-prod"}
            alias = {"name": "temps", "canonical_id": self.ask("PUT", "identity/group", group)["id"]}
            self.ask("PUT", "identity/group-alias", alias | {"mount_accessor": self.accessor()})
        return ids

    def login(self, name, path="sso"):
        """What becomes of a person who logs in and reads the secret."""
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
        """As `login`, for everybody."""
        return {name: self.login(name, path) for name in RESTRICTED}

    def lose(self, *paths):
        """Take the backup, and disable methods."""
        self.site.back_up()
        for path in paths or ("sso",):
            self.ask("DELETE", f"sys/auth/{path}")

    def has_role(self, path="sso"):
        """Whether the role is at the server."""
        return self.site.read(f"{self.namespace}auth/{path}/role/staff") is not None

    def restore(self, *arguments, **options):
        """Run `secrets restore`."""
        binary = ("--server-binary", str(self.site.cluster.binary))
        return self.site.restore(*arguments, *binary, "-o", "json", **options)


def tidy(site):
    """Remove all that a `Company` leaves in a shared server beside its mounts."""
    folders = (
        "identity/mfa/login-enforcement",
        "identity/entity/name",
        "identity/group/name",
        "sys/policies/acl",
        "sys/quotas/rate-limit",
    )
    for folder in (*folders, "identity/oidc/scope"):
        if site.status("LIST", folder) == 200:
            for name in site.ask("LIST", folder)["data"]["keys"]:
                if name.startswith("sso-"):
                    site.ask("DELETE", f"{folder}/{name}")


@pytest.fixture(autouse=True)
def one_throwaway_server(site, monkeypatch):
    """A test's restores from the same backup share one, since starting it takes most of their time."""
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
def company(site):
    """In the root namespace of each product."""
    yield Company(site).found()
    tidy(site)


only_openbao = pytest.mark.parametrize("site", [OPENBAO], indirect=True)


def test_restrictions_are_back_before_the_role(company):
    """With the permissions in the help. If a binding fails, nobody gets in, and the next run goes on."""
    ids = company.hire()
    assert company.logins() == RESTRICTED
    company.lose()
    company.site.use_token(METHOD_RIGHTS | IDENTITY_RIGHTS)

    failure = json_response(400, {"errors": ["refused by the test"]})
    for failing in ("/v1/identity/entity-alias", "/v1/identity/group-alias"):

        def fail(request, forward, failing=failing):
            return failure if request.path == failing else forward()

        with company.site.front(fail) as front:
            failed = company.restore(*WHOLE, to=front.url)
        assert (failed.code, company.has_role()) == (1, False), failed.err
        if failing.endswith("entity-alias"):
            assert "rebinds the login mallory of auth/sso/ to its entity" in failed.notes.values()
            company.ask("DELETE", "sys/auth/sso")  # the group's alias is now at a second disabled method
    done = company.restore(*WHOLE)
    assert (done.code, json.loads(done.out)["warnings"]) == (0, []), done.err
    assert company.logins() == RESTRICTED
    aliases = company.ask("GET", f"identity/entity/id/{ids['alice']}")["aliases"]
    assert [alias["custom_metadata"] for alias in aliases] == [{"desk": "7"}] * 2


def test_one_role_of_a_local_method_that_was_enabled_by_hand(site):
    """Also for an entity that was disabled after the backup."""
    company = Company(site).found(local=True)
    try:
        ids = company.hire(external=False)
        company.lose()
        company.ask("PUT", f"identity/entity/id/{ids['alice']}", {"disabled": True})
        company.enable(local=True)
        done = company.restore("auth/sso/role/staff")
        assert done.code == 0, done.err
        assert company.logins() == RESTRICTED | {"alice": "refused", "carol": "reads"}
    finally:
        tidy(site)


@pytest.mark.parametrize(("site", "product"), [(OPENBAO, OPENBAO), (VAULT, VAULT)], indirect=["site"])
def test_mfa_rules_and_quotas_of_methods_and_engines_come_back(company, product):
    """A server refuses a rule that names a disabled method, so the first restore drops the second one."""
    company.enable("other")
    company.role("other")
    company.require_mfa(
        "sso-everybody", auth_method_accessors=[company.accessor(), company.accessor("other")]
    )
    logins = {"path": "auth/sso", "role": "staff"}
    if product == OPENBAO:  # it drops the connection over a quota for a JWT role
        logins = {"path": "auth/sso/login"}
    quotas = {
        "sso-logins": {"rate": 1, "interval": "1h", **logins},
        "sso-engine": {"path": "vaulted", "rate": 1.5, "interval": "1h", "block_interval": "1m"},
    }
    for name, quota in quotas.items():
        company.ask("PUT", f"sys/quotas/rate-limit/{name}", quota)
    before = [company.site.read(f"sys/quotas/rate-limit/{name}") for name in quotas]
    company.lose("sso", "other")
    company.ask("DELETE", "sys/mounts/vaulted")

    for path in ("auth/sso/", "auth/other/"):
        done = company.restore(path, "-r", "--enable")
        assert (done.code, done.plan["identity/mfa/login-enforcement/sso-everybody"]) == (0, "create"), (
            done.err
        )
    assert [company.login("alice", path) for path in ("other", "sso", "sso")] == ["MFA", "MFA", "limited"]
    company.ask("PUT", "sys/mounts/vaulted", {"type": "kv"})
    assert "sso-engine) is not restored: --enable" in company.restore("vaulted/", "-r", "--dry-run").err
    assert company.restore("vaulted/", "-r", "--enable").code == 0
    assert [company.site.read(f"sys/quotas/rate-limit/{name}") for name in quotas] == before


@only_openbao
def test_a_token_without_identity_permissions(company):
    """It suffices while entities only record logins. Otherwise the plan says who would get in."""
    assert company.login("alice") == "reads"
    company.ask("PUT", "sys/quotas/rate-limit/sso-all", {"path": "auth/sso", "rate": 900})
    company.lose()
    company.site.use_token(METHOD_RIGHTS)
    done = company.restore(*WHOLE)
    assert (done.code, company.login("alice")) == (0, "reads"), done.err
    assert "sso-all) is not restored: permission denied" in done.err

    company.ask("DELETE", "sys/auth/sso")
    company.enable()
    company.role()
    company.hire()
    company.lose()
    refused = company.restore(*WHOLE)
    assert (refused.code, refused.plan["auth/sso/role/staff"], company.has_role()) == (1, "left out", False)
    losses = [text for text in json.loads(refused.out)["warnings"] if "could log in" in text]
    assert sorted(text.split()[1] for text in losses) == ["dan", "mallory", "root", "the"]
    assert all("the token needs list on identity/entity-alias/id" in text for text in losses)
    assert ALLOW in refused.err.splitlines()[-1]

    site = company.site
    server = Server(tuple(site.cluster.addresses), site.token, site.cluster.ca_file)
    backup = open_snapshot(site.snapshot, Keys(unseal_keys=site.keys))
    options = {"server_binary": site.cluster.binary, "allow_lost_restrictions": True}
    plan = backup.restore("auth/sso/role/staff", server, confirm=lambda _: True, **options)
    assert (plan.counts[RestoreAction.CREATE], company.login("mallory")) == (1, "reads")
    assert any("mallory" in text for text in plan.warnings)


def test_roles_wait_for_a_token_that_can_bring_back_the_groups(company):
    """A login before that would get a new entity for good. Afterwards, either token confirms the repair."""
    site = company.site
    company.ask("PUT", "auth/sso/role/staff", {"role_type": "jwt", "token_policies": "default"})
    group = {"name": "sso-temps", "type": "external", "policies": "sso-staff"}
    alias = {"name": "temps", "canonical_id": company.ask("PUT", "identity/group", group)["id"]}
    company.ask("PUT", "identity/group-alias", alias | {"mount_accessor": company.accessor()})
    company.lose()
    site.use_token(METHOD_RIGHTS)
    limited = site.token.read_text()

    refused = company.restore(*WHOLE)
    assert (refused.code, refused.plan["auth/sso/role/staff"], company.has_role()) == (1, "left out", False)
    assert "identity/" in refused.notes["auth/sso/role/staff"]
    assert company.restore(*WHOLE, ALLOW, "--dry-run").plan["auth/sso/role/staff"] == "create"
    for token in (site.cluster.root_token, limited):
        site.token.write_text(token)
        done = company.restore(*WHOLE)
        assert (done.code, company.login("carol"), company.login("alice")) == (0, "reads", "denied"), done.err


@pytest.mark.parametrize("site", [VAULT], indirect=True)
def test_an_ldap_method_is_bound_by_a_second_run(site):
    """Until it is configured, it returns its defaults. Nobody logs in, so the address is never called."""
    config = {"url": "ldap://127.0.0.1:9", "userdn": "ou=people"}
    site.ask("PUT", "sys/auth/sso", {"type": "ldap"})
    site.ask("PUT", "auth/sso/config", config)
    company = Company(site)
    try:
        entity = company.entity("ada", policies="sso-staff")
        company.lose()
        site.use_token(METHOD_RIGHTS)
        refused = company.restore(*WHOLE)
        assert (refused.code, "identity/" in refused.err.splitlines()[-1]) == (1, True), refused.err
        site.token.write_text(site.cluster.root_token)
        bound = company.restore(*WHOLE)
        assert (bound.code, bound.plan["auth/sso/"]) == (1, "left out"), bound.err
        aliases = company.ask("GET", f"identity/entity/id/{entity}")["aliases"]
        assert company.accessor() in [alias["mount_accessor"] for alias in aliases]
        site.ask("PUT", "auth/sso/config", config)
        done = company.restore(*WHOLE)
        assert (done.code, done.plan) == (0, {"auth/sso/": "not compared"}), done.err
    finally:
        tidy(site)


@only_openbao
def test_entities_are_never_merged(company):
    """Two people have logged in since. One matters, until the new entity is disabled, too."""
    ids = company.hire()
    company.lose()
    company.enable()
    company.role()
    assert [company.login(name) for name in ("alice", "mallory")] == ["reads", "reads"]
    company.ask("DELETE", "auth/sso/role/staff")

    refused = company.restore(*WHOLE)
    assert (refused.code, company.has_role()) == (1, False)
    assert "without being disabled: another entity already has this name" in refused.err
    lookup = {"alias_name": "mallory", "alias_mount_accessor": company.accessor()}
    new = company.ask("PUT", "identity/lookup/entity", lookup)["id"]
    assert new != ids["mallory"]
    company.ask("PUT", f"identity/entity/id/{new}", {"name": "sso-mallory", "disabled": True})
    done = company.restore(*WHOLE)
    assert (done.code, company.logins()) == (0, RESTRICTED), done.err
    assert "2 aliases are not rebound" in done.err


def test_a_method_that_is_disabled_twice(company):
    """Its second accessor is in no backup. Once the role is there, the restore still fails."""
    company.lose()
    company.enable()
    company.entity("mallory", disabled=True)
    company.require_mfa("sso-later", auth_method_accessors=company.accessor())
    second = company.accessor()
    company.ask("DELETE", "sys/auth/sso")
    company.enable()
    company.role()

    failed = company.restore(*WHOLE)
    assert (failed.code, {*failed.plan.values()}) == (1, {"unchanged"}), failed.err
    for lost in ("being disabled", "the MFA rule sso-later"):
        assert f"could log in without {lost}: it refers to {second}" in failed.err
    assert ALLOW in failed.err.splitlines()[-1]
    assert company.restore(*WHOLE, ALLOW).code == 0


def test_groups_rules_and_policies_that_were_deleted_with_the_method(company):
    """The entities are left, so their aliases can be bound, but that restricts nobody."""
    ids = company.hire(external=False)
    company.ask("PUT", "identity/group", {"name": "sso-temps", "policies": "sso-no-prod"})
    company.ask("PUT", "identity/group/name/sso-temps", {"member_entity_ids": ids["alice"]})
    company.lose()
    for path in ("identity/group/name/sso-temps", "identity/group/name/sso-all-admins"):
        company.ask("DELETE", path)
    company.ask("DELETE", "sys/policies/acl/sso-no-prod")

    refused = company.restore(*WHOLE)
    assert (refused.code, company.has_role()) == (1, False), refused.err
    losses = [text for text in json.loads(refused.out)["warnings"] if "could log in" in text]
    assert sorted(text.split()[1] for text in losses) == ["alice", "dan", "root"]


@only_openbao
def test_a_role_waits_for_its_deleted_deny(company):
    """Also in a method that has kept its accessor."""
    both = {"role_type": "jwt", "token_policies": "sso-staff,sso-no-prod"}
    company.ask("PUT", "auth/sso/role/staff", both)
    company.site.back_up()
    for path in ("auth/sso/role/staff", "sys/policies/acl/sso-no-prod"):
        company.ask("DELETE", path)

    refused = company.restore("auth/sso/role/staff")
    assert (refused.code, company.has_role()) == (1, False), refused.err
    assert "sys/policies/acl/sso-no-prod" in refused.notes["auth/sso/role/staff"]
    assert company.restore("sys/policies/acl/sso-no-prod").code == 0
    assert (company.restore("auth/sso/role/staff").code, company.login("alice")) == (0, "denied")


@only_openbao
def test_into_binds_only_a_method_that_trusts_the_same_issuer(company):
    """Another issuer's users would get these entities. A group stays with a method that exists."""
    company.hire()
    company.ask("PUT", "sys/quotas/rate-limit/sso-all", {"path": "auth/sso", "rate": 900})
    company.site.back_up()
    company.enable("other", TokenIssuer())
    into = ("auth/sso/role/staff", "--into", "auth/other/role/staff")
    foreign = company.restore(*into)
    assert (foreign.code, foreign.plan) == (1, {"auth/other/role/staff": "left out"})
    assert "a different configuration (different jwt_validation_pubkeys" in foreign.err
    assert "sso-all) does not apply to auth/other/" in foreign.err

    company.ask("PUT", "auth/other/config", {"jwt_validation_pubkeys": [ISSUER.public_key]})
    beside = company.restore(*into)
    assert (beside.code, company.has_role("other"), company.logins()) == (1, False, RESTRICTED)
    assert "the members of temps (group sso-temps) could log in without the policy sso-no-prod" in beside.err
    assert company.restore(*into, ALLOW).code == 0
    assert [company.login(name, "other") for name in ("alice", "mallory", "root")] == [
        "reads",
        "refused",
        "MFA",
    ]


@only_openbao
def test_templates_with_the_old_accessor_are_named(company):
    """One that denies holds back the role, until it has the new accessor."""
    rules = """
        path "vaulted/*" { capabilities = ["read"] }
        path "vaulted/{{identity.entity.aliases.%s.name}}" { capabilities = ["deny"] }
    """
    old = company.accessor()
    company.policy("sso-staff", rules % old)
    template = f'{{"login": {{{{identity.entity.aliases.{old}.name}}}}}}'
    company.ask("PUT", "identity/oidc/scope/sso-login", {"template": template})
    company.ask("PUT", "sys/mounts/hosts", {"type": "ssh"})
    users = {"allowed_users": f"{{{{identity.entity.aliases.{old}.name}}}}", "allowed_users_template": True}
    company.ask("PUT", "hosts/roles/own", {"key_type": "ca", "allow_user_certificates": True, **users})
    company.lose()

    refused = company.restore(*WHOLE)
    assert (refused.code, company.has_role()) == (1, False), refused.err
    for named in ("sys/policies/acl/sso-staff", "identity/oidc/scope/sso-login", "hosts/roles/own"):
        assert named in refused.err
    company.policy("sso-staff", rules % company.accessor())
    done = company.restore(*WHOLE)
    assert (done.code, "acl/sso-staff" in done.err, "hosts/roles/own" in done.err) == (0, False, True)
    assert (company.login("alice"), company.login("prod")) == ("reads", "denied")


@only_openbao
def test_in_a_namespace(site):
    """Its entities outlive a method, but not the namespace."""
    site.ask("PUT", "sys/namespaces/firm", {})
    try:
        company = Company(site, "firm/").found()
        company.hire()
        company.enable("other")
        company.role("other")
        company.require_mfa("sso-other", auth_method_accessors=company.accessor("other"))
        site.ask("PUT", "sys/quotas/rate-limit/sso-firm", {"path": "firm/", "rate": 900})
        company.lose("sso", "other")
        done = company.restore("firm/", "-r", "--enable")
        assert (done.code, company.logins(), company.login("alice", "other")) == (0, RESTRICTED, "MFA"), (
            done.err
        )

        delete_namespace(site, "sys/namespaces/firm")
        refused = company.restore("firm/", "-r", "--enable")
        assert (refused.code, company.has_role(), company.has_role("other")) == (1, False, False)
        assert "all users could log in without the MFA rule sso-other" in refused.err
        assert site.read("sys/quotas/rate-limit/sso-firm")["path"] == "firm/"
    finally:
        delete_namespace(site, "sys/namespaces/firm")


@only_openbao
def test_an_approle_and_a_userpass_method(company):
    """A role id is not shown. Users do not come back, but one who is created again is still disabled."""
    site = company.site
    for kind, name in (("approle", "the-role-id"), ("userpass", "ada")):
        site.ask("PUT", f"sys/auth/{kind}-2", {"type": kind})
        entity = site.ask("PUT", "identity/entity", {"name": f"sso-{name}", "disabled": True})["data"]["id"]
        accessor = site.read("sys/auth")[f"{kind}-2/"]["accessor"]
        site.ask(
            "PUT", "identity/entity-alias", {"name": name, "canonical_id": entity, "mount_accessor": accessor}
        )
    for name in ("the-role-id", "another"):
        role = {"role_id": name, "bind_secret_id": False, "token_bound_cidrs": "127.0.0.1"}
        site.ask("PUT", f"auth/approle-2/role/{name[:3]}", role)
    site.ask("PUT", "auth/userpass-2/users/ada", {"password": "old"})
    company.lose("approle-2", "userpass-2")

    done = company.restore("auth/approle-2/", "-r", "--enable")
    assert (done.code, "the-role-id" in done.out + done.err) == (0, False), done.err
    logins = [
        site.status("PUT", "auth/approle-2/login", {"role_id": name}) for name in ("the-role-id", "another")
    ]
    assert logins == [403, 200]
    company.restore("auth/userpass-2/", "-r", "--enable")
    site.ask("PUT", "auth/userpass-2/users/ada", {"password": "new"})
    assert site.status("PUT", "auth/userpass-2/login/ada", {"password": "new"}) == 403


@pytest.mark.parametrize("site", [VAULT], indirect=True)
def test_a_backup_of_vault_in_a_new_openbao(company, cluster_of, tmp_path, capfd):
    """The entities are not there. Once somebody has made equal ones, the role is written."""
    company.hire()
    company.site.back_up()
    target = Company(Accident(cluster_of(OPENBAO, 1), tmp_path, capfd))
    target.site.keys.write_text(company.site.cluster.unseal_key)
    arguments = (*WHOLE, "--server-binary", str(company.site.cluster.binary))
    try:
        target.found()
        target.ask("DELETE", "sys/auth/sso")
        refused = target.site.restore(*arguments)
        assert (refused.code, target.has_role()) == (1, False)
        assert refused.err.count("could log in without") == 4
        target.hire()
        done = target.site.restore(*arguments)
        assert (done.code, target.logins()) == (0, RESTRICTED), done.err
    finally:
        tidy(target.site)
        for path in ("sys/auth/sso", "sys/mounts/vaulted"):
            target.ask("DELETE", path)
