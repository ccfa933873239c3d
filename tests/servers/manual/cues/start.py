"""Cues for the first document, and for the logins and keys of the reader's shell."""

import yaml
from tests.servers.manual import grants
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.document import first_document
from tests.servers.manual.route import PLAIN_INIT
from tests.servers.manual.site import CLUSTER

CONFIRMATION = "anything else cancels):"
#: The permissions that `secrets restore --help` lists for the engines that the pages use.
SECRETS_POLICY = """
path "secret/*" { capabilities = ["create", "read", "update", "list"] }
path "pki/*" { capabilities = ["create", "read", "update", "list"] }
path "database/*" { capabilities = ["create", "read", "update", "list"] }
path "sys/mounts" { capabilities = ["read"] }
path "sys/mounts/pki" { capabilities = ["update"] }
"""


@cue(PLAIN_INIT, "bao-backup init")
def a_login_and_answers(reader):
    """Log in with the printed restore policy plus permission to restore secrets, and answer `init`."""
    site = reader.site
    draft = site.write("../first.yaml", yaml.safe_dump(first_document(site)))
    for options in ("store", "server --for restore"):
        site.administrator.paste(grants.print_policy(reader, f"{options} --config {draft}"), "openbao-store")
    site.cluster.policy("secrets", SECRETS_POLICY)
    token = {"policies": ["secrets", "bao-restore"], "period": "768h"}
    site.write(
        "token.txt", site.cluster.call_api("PUT", "auth/token/create-orphan", token)["auth"]["client_token"]
    )
    reader.log_in()

    keys = site.administrator.keys_of("openbao-store")
    reader.answers |= {f"Store: {name}": value for name, value in keys.items()}
    reader.answers |= dict.fromkeys(
        ("Login method", "Number of daily", "Number of weekly", "Number of monthly"), ""
    )
    reader.answers |= {"Target, as": site.target, "Schedule (cron)": site.schedule}
    reader.answers |= {"URL to notify": site.hook.address, CONFIRMATION: "default/openbao"}
    yield


@cue("The document", "kind: OpenBaoCluster")
def a_name_of_its_own(reader):
    """Prepare for a cluster name other than the default. Commands must now name their document.

    A manager that knew `default/openbao` would rightly report that cluster as gone, so its state is deleted.
    """
    reader.interrupt("serve")
    reader.run('unset BAO_BACKUP_CONFIG; rm -r "$STATE_DIRECTORY"')
    reader.answers[CONFIRMATION] = CLUSTER
    yield
    reader.back_up()


@cue("export AWS_ACCESS_KEY_ID=...")
def keys_for_commands_without_a_document(reader):
    """Export store keys that may also delete, since without a document there is no `prune` Secret."""
    grants.use_keys(reader, "operator", "", "--for prune", "--target-name offsite")
    reader.site.examples[r"\b(AWS_\w+)=\.\.\."] = r"\1=$\1"
    yield


@cue("--force", "--token-file token")
def a_token_that_may_force(reader):
    """Create a token that may force a restore, and back it up so that it still works for the undo."""
    reader.site.write("token", grants.restore_token(reader, "--force"))
    reader.back_up()
    yield


@cue("bao-backup check --target")
def a_token_for_backups(reader):
    """Use a token that may only back up, because `check` rightly warns that the reader's own may restore."""
    site = reader.site
    script = grants.print_policy(reader, f"server --config {site.home}/first.yaml")
    # Rename the policy, since the site's AppRole already uses a policy with the printed name.
    login = site.administrator.paste(script.replace("bao-backup", "by-hand"))
    reader.export(BAO_TOKEN=login["token"], BAO_BACKUP_NOTIFY_FILE=site.folder / "receivers")
    yield
    reader.run("unset BAO_BACKUP_NOTIFY_FILE")
    reader.log_in()


@cue("--notify-file", "/receivers")
def receivers_for_cron(reader):
    """Send the notifications of the cron jobs to the site's webhook too."""
    reader.site.write("receivers", f"ops={reader.site.hook.address}\n")
    yield
