"""The order in which the reader follows the manual, and the parts that are skipped.

A part of a page is selected as in `Step.matches`: by a heading, a piece of a command, or both.
"""

from tests.project.tree import ROOT
from tests.servers.manual.pages import steps_of
from tests.servers.restore.disaster_pages import REDO_BLOCKS

PRODUCTION, HOW_TO = "docs/start/production.md", "docs/how-to"
PLAIN_INIT = "tests/servers/manual/plain_init.md"
UNATTENDED, SECOND_CLUSTER = "From Ansible or a script", "A second cluster"


def how_to(name):
    """Return the path of a how-to page."""
    return f"{HOW_TO}/{name}.md"


#: An entry is either a page with the words that select a part of it, or a page alone, which stands for its
#: remaining parts. The pages that set something up come first, so that the others run on a fully configured
#: site.
ORDER = [
    (PRODUCTION, UNATTENDED),  # step 1 then finds the set-up done; `test_production` answers its prompts
    PRODUCTION,
    PLAIN_INIT,
    how_to("document"),
    how_to("s3"),
    how_to("policies"),
    how_to("notifications"),
    how_to("cron"),
    how_to("targets"),
    # These pages write backups without the document, so they must come before it turns on signing and
    # encryption.
    how_to("without-a-document"),
    (how_to("encryption"), "age-keygen"),
    how_to("python"),
    how_to("encryption"),
    how_to("signing"),
    how_to("everyday"),
    how_to("monitoring"),
    how_to("verify"),
    how_to("retention"),
    how_to("archive-tiers"),
    how_to("restore-secrets"),
    how_to("opening-a-backup"),
    how_to("browse"),
    how_to("drills"),
    how_to("status-page"),
    how_to("before-an-upgrade"),
    how_to("moving"),
    how_to("roll-back"),
    how_to("report"),
]

KUBERNETES = "needs Kubernetes"
CLOUD = "needs a cloud"
SYSTEMD = "needs systemd: deploy/test_deb pastes it"
DISASTER = "needs a lost cluster: servers/restore/test_disaster_page and test_standbys paste it"
REDO = "needs revocations, rotations and an audit log: servers/restore/test_redo_page pastes it"

LEFT_OUT = {
    how_to("kubernetes-operate"): KUBERNETES,
    "kubectl ": KUBERNETES,
    " --kubernetes": KUBERNETES,
    (how_to("before-an-upgrade"), "The hook"): KUBERNETES,
    (how_to("before-an-upgrade"), "Helm"): KUBERNETES,
    (how_to("notifications"), "Trust a private CA"): KUBERNETES,
    (how_to("moving"), "From the OpenBao operator"): "needs its backups: cluster/node/test_serve pastes it",
    (how_to("moving"), "Run beside it"): KUBERNETES,
    "helm ": KUBERNETES,
    how_to("keep-it-working"): "needs changes: test_a_year_later and setup/test_break_in paste it",
    (how_to("retention"), "Remove a leaked secret"): "deletes backups: test_retention_page pastes it",
    (how_to("retention"), "Move to a new bucket"): "changes the target: test_retention_page pastes it",
    how_to("azure"): CLOUD,
    how_to("gcs"): CLOUD,
    how_to("disaster-recovery"): DISASTER,
    how_to("disaster-other-cases"): DISASTER,
    how_to("disaster-on-kubernetes"): "needs Kubernetes: cluster/node/test_disaster pastes it",
    how_to("cloud-identities"): "needs Kubernetes: cluster/node/test_cloud_identity pastes it",
    how_to("lost-quorum"): DISASTER,
    "bao-backup root-token": DISASTER,
    **{(how_to("roll-back"), block.heading): REDO for block in REDO_BLOCKS},
    (PRODUCTION, "Install"): "changes the machine: deploy/test_deb installs the package",
    (PRODUCTION, SECOND_CLUSTER): "needs that cluster: test_second_cluster pastes it",
    (PRODUCTION, "The document"): "shows what init writes: test_production compares them",
    (how_to("document"), "Validate it offline"): "is for Ansible: cli/commands/test_serve_dry_run runs it",
    (how_to("monitoring"), "Prometheus"): "configures Prometheus: managers/test_serve_alerts runs it",
    (how_to("monitoring"), "Scrape from another machine"): SYSTEMD,
    (how_to("monitoring"), "Serve a second cluster"): SYSTEMD,
    (how_to("drills"), "On Ubuntu"): "needs AppArmor, and changes the settings of the kernel",
    "MINIO_IDENTITY_OPENID": "configures MinIO for the tokens of Kubernetes: servers/policies/test_store",
    "From Vault Enterprise": "needs Vault Enterprise",
    "SFTP and WebDAV": "needs such servers: servers/commands/test_targets_page pastes it",
    "--static-key seal.key": "needs a cluster with a static seal",
    (how_to("everyday"), "bao-backup init"): "the site has its document: the page for production pastes it",
    "bao-backup dev-server": "is for those who have no server",
    "objectLock": "nothing could be deleted for 30 days",
    (how_to("notifications"), "The webhook"): "shows a message, not something to paste",
}


def is_left_out(step):
    """Whether `LEFT_OUT` gives a reason not to paste this step."""
    return any(map(step.matches, LEFT_OUT))


def steps_in_order():
    """Yield all steps on the route, including those that are left out."""
    parts = [entry for entry in ORDER if isinstance(entry, tuple)]
    for entry in ORDER:
        if entry in parts:
            yield from (step for step in steps_of(entry[0]) if step.matches(entry))
        else:
            yield from (step for step in steps_of(entry) if not any(map(step.matches, parts)))


def production_steps():
    """Return the numbered steps of the production page."""
    return [step for step in steps_of(PRODUCTION) if step.heading[0].isdigit()]


def how_to_pages():
    """Return the paths of all how-to pages."""
    return sorted(str(path.relative_to(ROOT)) for path in (ROOT / HOW_TO).rglob("*.md"))
