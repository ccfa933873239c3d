"""The section "Redo revocations and rotations", pasted after a roll-back, with a real PostgreSQL."""

import re
from dataclasses import dataclass

import pytest
from tests.harness import age, debian
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import with_values
from tests.harness.postgres import Postgres
from tests.servers.restore.disaster_pages import AUDIT_SEARCH, REDO_BLOCKS, TOKEN_PROMPT, blocks_below
from tests.servers.restore.disaster_site import a_second_later
from tests.servers.restore.services import Console

pytestmark = pytest.mark.servers

TOKENS = "Revoke tokens and secret IDs again"
CERTIFICATES, TRANSIT = "Revoke certificates again", "Decrypt data of a rotated transit key"
DATABASE, RESET = "Repair database passwords", "Reset a password in the database"
APPROLES = ("auth/approle/role/jobs", "auth/approle/role/web", "auth/ci/role/web")
PLAINTEXT = "bmV3ZXI="
#: The static role of each connection. The bad change adds a role to `billing`.
STATIC_ROLES = {"app": "reports", "billing": "invoices"}
UNWANTED = {
    "pki/roles/unwanted": {"allow_any_name": True},
    "database/roles/unwanted": {"db_name": "billing", "creation_statements": ['CREATE ROLE "{{name}}"']},
}


@dataclass
class Administrator:
    """An administrator with a shell, a login and the unseal key of a cluster."""

    cluster: RaftCluster
    console: Console
    not_pasted: set

    @property
    def approles(self):
        """The AppRole roles. OpenBao also has one in a namespace."""
        return (*APPROLES, "team/auth/approle/role/web") if self.cluster.program.is_openbao else APPROLES

    def run(self, text, failed=""):
        """Run commands, answer their prompts, and return their output."""
        answers = [
            *[("Unseal key 1", self.cluster.unseal_key)] * 2,
            (TOKEN_PROMPT, self.cluster.root_token),
            ("anything else cancels):", "default/vault"),
            ("(yes/no)", "yes"),
            ("New password: ", "reset"),
        ]
        done = self.console.terminal.paste(text, if_asked=answers)
        print(f"$ {text}\n{done.printed}")
        assert done.failed == failed, done.printed
        return done.printed

    def paste(self, heading, number=1, **values):
        """Run a block of the page with these values filled in."""
        self.not_pasted.discard((heading, number))
        return self.run(with_values(blocks_below(heading)[number - 1].text, values))

    def write(self, path, **fields):
        """Write to the server, and return the data or the login in its response."""
        response = self.cluster.call_api("PUT", path, fields) or {}
        return response.get("auth") or response.get("data")

    def read(self, path, method="GET"):
        """Return the data at a path, or None if there is none."""
        node = self.cluster.leader()
        response = node.request(method, path, token=self.cluster.root_token)
        return None if response.status == 404 else node.content(response, path)["data"]


@pytest.fixture
def postgres():
    """A database with a user for each connection and each static role."""
    with Postgres() as server:
        for user in (*STATIC_ROLES, *STATIC_ROLES.values()):
            server.execute(f"CREATE ROLE {user} SUPERUSER LOGIN PASSWORD 'first'")
        yield server


@pytest.fixture(params=[OPENBAO, VAULT])
def admin(request, tmp_path):
    """The administrator of a new cluster that writes `audit.log`."""
    debian.require("jq", "jq")
    cluster, log = RaftCluster(tmp_path / "server", program(request.param)), tmp_path / "audit.log"
    if cluster.program.is_openbao:
        with (cluster.nodes[0].folder / "server.hcl").open("a") as configuration:
            configuration.write(f'audit "file" "file" {{\noptions {{ file_path = "{log}" }}\n}}\n')
    with cluster:
        if not cluster.program.is_openbao:
            cluster.command("audit", "enable", "file", f"file_path={log}")
        console = Console(tmp_path / "console", cluster)
        console.go_to(cluster.nodes[0])
        console.terminal.paste(f"unset BAO_TOKEN VAULT_TOKEN; export STATE_DIRECTORY={tmp_path / 'state'}")
        console.terminal.paste("export BAO_FORMAT=json VAULT_FORMAT=json")
        yield Administrator(cluster, console, {block.name for block in REDO_BLOCKS})
        console.stop()


@pytest.mark.timeout(600)
def test_the_roll_back_page_repeats_the_revocations_and_rotations_a_restore_undid(
    admin, postgres, site, in_folder, tmp_path
):
    """The commands under "Redo revocations and rotations" on the roll-back page are pasted.

    Tokens, secret IDs, a certificate, a transit key and database passwords are repaired. A token that was
    revoked without its children is only listed for review. The unwanted roles that caused the roll-back stay
    deleted. The backups are encrypted, and the audit log has only hashes.
    """
    enable_engines(admin, postgres)
    tokens = [admin.write("auth/token/create", policies=["default"]) for _ in range(4)]
    secret_ids = {role: [admin.write(f"{role}/secret-id") for _ in range(3)] for role in admin.approles}
    own, parent = admin.write("auth/token/create"), admin.write("auth/token/create")
    admin.cluster.call_api("PUT", "auth/token/create", token=parent["client_token"])
    certificate = admin.write("pki/issue/web", common_name="web.example", ttl="1h")
    variables = write_document(site, admin.cluster, in_folder)
    restored = re.search(r"(\w{8})\.snap\.age", site.backup("vault").out)[1]
    before = a_second_later()

    revoke_all_but_the_last(admin, tokens, secret_ids)
    admin.write("auth/token/revoke-accessor", accessor=own["accessor"])
    admin.write("auth/token/revoke-orphan", token=parent["client_token"])
    admin.write("pki/revoke", serial_number=certificate["serial_number"])
    ciphertext = rotate(admin)
    for path, fields in UNWANTED.items():
        admin.write(path, **fields)
    wanted = accessors(admin)

    admin.paste("Choose the backup", BEFORE=before, **variables)
    admin.paste("Restore", 1)
    safety = re.search(r"To undo .* --key (\w+)", admin.paste("Restore", 2))[1]
    site.backup("vault")
    admin.run('bao-backup prune --config "$DOCUMENT" --max-count 1')  # only its pin keeps the restored backup
    revived = accessors(admin) - wanted
    assert len(revived) == 5 + 2 * len(admin.approles)
    assert working_static_roles(admin, postgres) == []
    verify(admin, certificate)

    actions = dict.fromkeys(revived, "revoke") | {parent["accessor"]: "review"}
    from_log = search_audit_log(admin, tmp_path / "audit.log")
    admin.paste("Name the two backups", RESTORED=restored, SAFETY=safety)
    assert "warning:" not in admin.paste(TOKENS)
    rows = listed(admin)
    assert {accessor: action for action, _, _, accessor in rows} == actions
    assert from_log == rows
    assert parent["accessor"] in run_the_loop(admin, rows, own["client_token"])

    undone = admin.paste("See what else was undone")
    assert all(path in undone for path in ("transit/keys/app", "database/config/app", *UNWANTED))
    for block in ((CERTIFICATES, 1), (CERTIFICATES, 2), (TRANSIT, 1), (TRANSIT, 2)):
        admin.paste(*block)
    ciphertext = re.search(r"vault:v2:[\w+/=]+", admin.paste(TRANSIT, 3, CIPHERTEXT=ciphertext))[0]
    repair_passwords(admin, postgres)
    admin.paste("Delete the safety backup")

    assert safety not in admin.run('bao-backup list --config "$DOCUMENT"')
    assert not admin.not_pasted
    assert accessors(admin) == wanted | {parent["accessor"]}
    assert admin.write("transit/decrypt/app", ciphertext=ciphertext)["plaintext"] == PLAINTEXT
    assert working_static_roles(admin, postgres) == list(STATIC_ROLES.values())
    assert "certificate revoked" in verify(admin, certificate, failed="2:openssl")
    assert not any(map(admin.read, UNWANTED))


def enable_engines(admin, postgres):
    """Create the engines, auth methods and roles that the page's examples use."""
    for engine in ("transit", "pki", "database"):
        admin.write(f"sys/mounts/{engine}", type=engine)
    admin.write("sys/auth/approle", type="approle")
    admin.write("sys/auth/ci", type="approle")
    if admin.cluster.program.is_openbao:
        admin.write("sys/namespaces/team")
        admin.write("team/sys/auth/approle", type="approle")
    for role in admin.approles:
        admin.write(role, token_policies="default")
    admin.write("transit/keys/app")
    admin.write("pki/root/generate/internal", common_name="root", key_type="ec")
    admin.write("pki/roles/web", allow_any_name=True, key_type="ec")
    plugin = {"plugin_name": "postgresql-database-plugin", "connection_url": postgres.url()}
    for name, role in STATIC_ROLES.items():
        admin.write(f"database/config/{name}", username=name, password="first", allowed_roles="*", **plugin)
        admin.write(f"database/static-roles/{role}", db_name=name, username=role, rotation_period="24h")


def write_document(site, cluster, place):
    """Configure encrypted backups, and return the page's variables for them."""
    owner = age.key_pair(site.folder / "identity.txt")
    site.describe("vault", cluster, place.target(site) | {"encryption": {"recipients": [owner.recipient]}})
    (site.documents / "secrets").symlink_to(site.secrets)
    return {"DOCUMENT": str(site.documents / "vault.yaml"), "IDENTITY": str(owner.identity)}


def revoke_all_but_the_last(admin, tokens, secret_ids):
    """Revoke credentials in several ways, because each leaves a different entry in the audit log."""
    # Vault logs the hash of a token's public form only when the token is used.
    admin.cluster.call_api("GET", "auth/token/lookup-self", token=tokens[0]["client_token"])
    admin.write("auth/token/revoke", token=tokens[0]["client_token"])
    admin.write("auth/token/revoke-accessor", accessor=tokens[1]["accessor"])
    admin.cluster.call_api("PUT", "auth/token/revoke-self", token=tokens[2]["client_token"])
    for role, (first, second, _) in secret_ids.items():
        admin.write(f"{role}/secret-id/destroy", secret_id=first["secret_id"])
        admin.write(f"{role}/secret-id-accessor/destroy", secret_id_accessor=second["secret_id_accessor"])
    kept = tokens[-1]["client_token"]
    refused = admin.cluster.leader().request("PUT", "auth/token/revoke", {"token": kept}, token=kept)
    assert refused.status == 403


def listed(admin):
    """Return the action, path, field and accessor of each line that the page's loop reads."""
    return sorted(line.split("\t")[:4] for line in admin.run("cat revoked.tsv").splitlines())


def search_audit_log(admin, log):
    """Paste the audit log search for each namespace, and return all lines that it lists.

    The log starts with a truncated line and a line of the server's own log, which the search must skip.
    """
    joined, entries = log.with_name("joined.log"), log.read_text()
    joined.write_text(f"{entries[:50]}\n[INFO] core: vault is unsealed\n{entries}")
    admin.paste(AUDIT_SEARCH, AUDIT_LOG=str(joined))
    rows = []
    admin.run("export BAO_NAMESPACE=team")
    for namespace in {role.partition("auth/")[0] for role in admin.approles}:
        admin.paste(AUDIT_SEARCH, 2, NS=namespace)
        rows += listed(admin)
    assert admin.run("echo $BAO_NAMESPACE; unset BAO_NAMESPACE").split() == ["team"]
    return sorted(rows)


def run_the_loop(admin, rows, listed_token):
    """Paste the revocation loop with a login that it revokes.

    One secret ID is already gone, as if expired.
    """
    _, path, field, accessor = next(row for row in rows if row[2] == "secret_id_accessor")
    admin.write(path, **{field: accessor})
    admin.run(f"export BAO_TOKEN={listed_token} VAULT_TOKEN={listed_token} BAO_NAMESPACE=team")
    printed = admin.paste(TOKENS, 2)
    admin.run("unset BAO_TOKEN VAULT_TOKEN BAO_NAMESPACE")
    assert re.findall(r"FAILED: (\S+)", printed) == [accessor]
    return printed


def rotate(admin):
    """Rotate every password and the transit key, and return a ciphertext that needs the new key version."""
    for connection, role in STATIC_ROLES.items():
        admin.write(f"database/rotate-root/{connection}")
        admin.write(f"database/rotate-role/{role}")
    admin.write("transit/keys/app/rotate")
    return admin.write("transit/encrypt/app", plaintext=PLAINTEXT)["ciphertext"]


def repair_passwords(admin, postgres):
    """Restore one connection. Reset the other's password instead, since its plan has an unwanted role."""
    for number in (1, 2, 3):
        admin.paste(DATABASE, number)
    assert "database/roles/unwanted" in admin.paste(DATABASE, CONNECTION="billing")
    postgres.execute("ALTER ROLE billing PASSWORD 'reset'")
    admin.paste(RESET, CONNECTION="billing")
    admin.paste(DATABASE, 3, STATIC_ROLE="invoices")


def accessors(admin):
    """Return the accessors of all valid tokens and secret IDs."""
    lists = ("auth/token/accessors", *(f"{role}/secret-id" for role in admin.approles))
    return {accessor for path in lists for accessor in admin.read(path, "LIST")["keys"]}


def working_static_roles(admin, postgres):
    """Return the static roles whose passwords the database accepts."""
    logins = {role: admin.read(f"database/static-creds/{role}") for role in STATIC_ROLES.values()}
    return [role for role, login in logins.items() if postgres.admits(role, login["password"])]


def verify(admin, certificate, failed=""):
    """Check the certificate against the server's CRL, as a client does."""
    trusted = "\n".join((certificate["issuing_ca"], admin.read("pki/cert/crl")["certificate"]))
    admin.run(f"echo '{trusted}' > trusted.pem; echo '{certificate['certificate']}' > web.pem")
    return admin.run("openssl verify -crl_check -CAfile trusted.pem web.pem", failed)
