"""The order in which the manual is followed, and what is left out of it.

A part of a page is named by words, as for `Step.matches`: a heading, a piece of a command, or both.
"""

from tests.project.tree import ROOT
from tests.servers.manual.pages import steps_of
from tests.servers.restore.disaster_pages import REDO_BLOCKS

PRODUCTION, HOW_TO = "docs/start/production.md", "docs/how-to"
PLAIN_INIT = "tests/servers/manual/plain_init.md"
UNATTENDED, SECOND_CLUSTER = "From Ansible or a script", "A second cluster"


def how_to(name):
    """The path of a how-to page."""
    return f"{HOW_TO}/{name}.md"


#: A page and the words for a part of it, or a page alone for all its other parts. The pages that set
#: something up come first, so that the others are followed with all of it in place.
ORDER = [
    (PRODUCTION, UNATTENDED),  # step 1 then finds a finished set-up; `test_production` answers its questions
    PRODUCTION,
    PLAIN_INIT,
    how_to("document"),
    how_to("s3"),
    how_to("policies"),
    how_to("notifications"),
    how_to("cron"),
    how_to("targets"),
    # These write backups without the document, so they can be neither signed nor encrypted by it.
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
    """Whether there is a reason not to paste it."""
    return any(map(step.matches, LEFT_OUT))


def steps_in_order():
    """All steps on the route, those that are left out included."""
    parts = [entry for entry in ORDER if isinstance(entry, tuple)]
    for entry in ORDER:
        if entry in parts:
            yield from (step for step in steps_of(entry[0]) if step.matches(entry))
        else:
            yield from (step for step in steps_of(entry) if not any(map(step.matches, parts)))


def production_steps():
    """The numbered steps of the page for production."""
    return [step for step in steps_of(PRODUCTION) if step.heading[0].isdigit()]


def how_to_pages():
    """Every how-to page that there is."""
    return sorted(str(path.relative_to(ROOT)) for path in (ROOT / HOW_TO).rglob("*.md"))
