"""The script of `policy server` keeps another tool's policy and role, and updates its own."""

import itertools

import pytest
from tests.fakes.cloud_tools import SHELLS
from tests.servers.policies.site import Printed
from tests.servers.policies.test_cloud_logins import USER, clouds, vault  # noqa: F401 - fixtures

pytestmark = pytest.mark.servers

_number = itertools.count(1)

#: Per method: the further fields of the document's login, and the settings of the other tool's role.
METHODS = {
    "kubernetes": ({}, {"bound_service_account_names": "agent", "bound_service_account_namespaces": "safe"}),
    "jwt": ({"file": "/token"}, {"role_type": "jwt", "user_claim": "sub", "bound_subject": "agent"}),
    "cert": ({"secretRef": {"name": "login"}}, {"allowed_common_names": "agent"}),
    "aws": ({}, {"auth_type": "iam", "bound_iam_principal_arn": f"{USER}2", "resolve_aws_unique_ids": False}),
    "gcp": ({}, {"type": "iam", "bound_service_accounts": "agent@example.com"}),
    "azure": ({"audience": "vault"}, {"bound_service_principal_ids": "agent"}),
}


class Role:
    """The role that a document names, in an auth method that another tool has set up."""

    def __init__(self, printed, method, folder, authority, issuer):
        self.printed, self.folder, self.server = printed, folder, printed.openbao
        self.path = f"auth/{printed.mount}/{'certs' if method == 'cert' else 'role'}/old"
        login, self.settings = METHODS[method]
        if method == "cert":
            self.settings = self.settings | {"certificate": authority.ca_file.read_text()}
        self.values = {"<CA_FILE>": str(authority.ca_file), "<ROLE_ARN>": USER, "<TENANT>": "tenant"}
        self.options = (
            ("--issuer", issuer.url, "--issuer-ca", str(authority.ca_file)) if method == "jwt" else ()
        )
        self.server.call_api("POST", f"sys/auth/{printed.mount}", {"type": method})
        if method == "kubernetes":
            config = {"kubernetes_host": "https://kubernetes.default.svc", "disable_local_ca_jwt": True}
            config["kubernetes_ca_cert"] = authority.ca_file.read_text()
            self.server.call_api("POST", f"auth/{printed.mount}/config", config)
        printed.describe({"method": method, "mountPath": printed.mount, "role": "old", **login})

    def write(self, **policies):
        """Write the other tool's role, and return it as the server reports it."""
        self.server.call_api("POST", self.path, self.settings | policies)
        return self.read()

    def read(self):
        return self.server.call_api("GET", self.path)["data"]

    def run_script(self, *options, before="", **how):
        """Print and run the script, and return its warnings about the role."""
        script = self.printed.script(*self.options, *options)
        script = script.replace(" auth_type=iam", " auth_type=iam resolve_aws_unique_ids=false")
        for placeholder, value in self.values.items():
            script = script.replace(placeholder, value)
        errors = self.printed.paste(before + script, self.folder, **how)
        return [line for line in errors.splitlines() if line.startswith("warning:") and self.path in line]


@pytest.fixture
def role_in(request, site, in_folder, tmp_path, authority, issuer):
    """A function that returns a `Role` of this method. OpenBao does not include the clouds' methods."""

    def make(method):
        server = request.getfixturevalue("vault" if method in {"aws", "gcp", "azure"} else "openbao")
        printed = Printed(site, in_folder, server, f"shared-{next(_number)}")
        return Role(printed, method, tmp_path / "pasted", authority, issuer)

    return make


@pytest.mark.parametrize("method", METHODS)
def test_another_tools_role_is_kept_with_a_warning_and_our_own_is_updated(role_in, method):
    role = role_in(method)
    theirs = role.write(token_policies=["openbao-backup"])
    (warning,) = role.run_script()
    assert (role.read(), "new role name" in warning, "delete" in warning) == (theirs, True, False)
    role.write(token_policies=["bao-backup"])
    assert (role.run_script(), role.read()["token_ttl"]) == ([], 4 * 3600)


@pytest.mark.parametrize(
    ("policies", "is_ours"),
    [
        ({"token_policies": ["bao-backup", "default"]}, True),
        ({"token_policies": ["default", "bao-backup"]}, True),
        ({"policies": ["bao-backup"]}, True),
        ({"policies": ["snapshot"]}, False),
        ({"token_policies": ["bao-backup", "app"]}, False),
        ({"token_policies": ["bao-backup-old"]}, False),
        ({"token_policies": ["default"]}, False),
        ({}, False),
    ],
    ids=str,
)
def test_a_role_is_ours_if_our_policy_is_its_only_one_apart_from_default(role_in, policies, is_ours):
    role = role_in("kubernetes")
    before = role.write(**policies)
    warnings = role.run_script(before="export BAO_FORMAT=json VAULT_FORMAT=json\n")
    assert (role.read() != before, not warnings) == (is_ours, is_ours)


@pytest.mark.parametrize("shell", SHELLS)
def test_the_script_creates_a_missing_role_and_keeps_it_once_it_has_another_policy(role_in, shell):
    role = role_in("kubernetes")
    assert (role.run_script(shell=shell), role.read()["token_policies"]) == ([], ["bao-backup"])
    shared = role.write(token_policies=["bao-backup", "app"])
    assert (len(role.run_script(shell=shell)), role.read()) == (1, shared)


def test_a_role_that_the_token_may_not_read_is_written_with_a_warning(role_in):
    role = role_in("kubernetes")
    role.write(token_policies=["snapshot"])
    rules = 'path "*" { capabilities = ["create", "read", "update", "sudo"] }\n'
    role.server.policy("blind", rules + f'path "{role.path}" {{ capabilities = ["create", "update"] }}')
    token = role.server.call_api("POST", "auth/token/create", {"policies": ["blind"]})["auth"]["client_token"]
    (warning,) = role.run_script(token=token)
    assert ("not checked" in warning, role.read()["token_policies"]) == (True, ["bao-backup"])


def test_the_script_for_restores_takes_over_another_tools_role(role_in):
    role = role_in("kubernetes")
    role.path = role.path.replace("/old", "/bao-restore")
    role.write(token_policies=["operator-restore"])
    assert (role.run_script("--for", "restore"), role.read()["token_policies"]) == ([], ["bao-restore"])
