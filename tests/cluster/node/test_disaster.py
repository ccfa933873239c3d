"""Follows docs/start/production-on-kubernetes.md, and then the disaster page on a new Kubernetes."""

import json
import re

import pytest
import yaml
from tests.cluster.node.production import BUCKET, ProductionSite
from tests.cluster.node.restores import NEW, OLD
from tests.cluster.node.servers import CA_IN_POD
from tests.harness import client
from tests.harness.openbao.logins import AUDIENCE
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import blocks_of, not_printed, with_values
from tests.harness.process import wait_until
from tests.project.tree import ROOT
from tests.servers.manual.pages import SHELL, YAML, steps_of
from tests.servers.program import TOKENS

pytestmark = pytest.mark.servers

STEPS = steps_of("docs/start/production-on-kubernetes.md")
SECRETS, _VALUES, DOCUMENT = (step.text for step in STEPS if step.language == YAML)
(_PRIVATE_CA,) = (step for step in steps_of("docs/how-to/notifications.md") if step.matches("extraVolumes"))
VALUES = f"{_VALUES}\n{_PRIVATE_CA.text}"
DISASTER = blocks_of((ROOT / "docs/how-to/disaster-on-kubernetes.md").read_text(encoding="utf-8"))
SECRET, HIDDEN, JWKS = "secret/app/db", "will be hidden", "/openid/v1/jwks"
NEWER_THAN_THE_SAFE = """\
kubectl -n openbao patch secret openbao-backup-s3 -p 'stringData: {secretAccessKey: newer}'
kubectl -n openbao patch baoc openbao --type merge -p 'spec: {backup: {retention: {keepMonthly: 84}}}'
kubectl -n openbao delete secret openbao-prune-s3
helm upgrade bao-backup ~/bao-backup/deploy/chart -n bao-backup --reuse-values --hide-notes \\
  --set 'allowed.images={localhost/*,newer.example/*}'
cat ca.crt ca.crt > new-ca.crt"""


def commands(*headings):
    """Return the page's commands under the headings that start with one of these texts."""
    found = [step.text for step in STEPS if step.language == SHELL and step.heading.startswith(headings)]
    assert found, headings
    return found


def test_the_production_tutorial_needs_thirteen_commands_to_set_up_backups():
    """The page's first sentence promises this number."""
    assert sum(1 + command.count("&&") for command in commands(*"123456789")) == 13


@pytest.mark.parametrize("server", [OPENBAO, pytest.param(VAULT, marks=pytest.mark.repeat)])
def test_the_production_page_sets_up_backups_that_restore_on_a_new_kubernetes(
    tmp_path, authority, image_archive, server
):
    """The pasted commands succeed, and those of the set-up print no warning.

    The steps are set-up, scrub and prune, recovery of one secret, a rollback, and recovery after Kubernetes
    is lost. This is one long test, because each step depends on the previous one.
    """
    with ProductionSite(tmp_path, authority, image_archive, program(server)) as site:
        site.pods.install(replicas=1)
        site.initialise()
        log_in(site)
        if server == OPENBAO:
            create_in_cluster_login(site)
        set_up(site)
        scrub_and_prune(site)
        bring_one_secret_back(site)
        roll_back(site)
        assert_quiet(site)
        keep_what_survived(site)

        old_keys = site.plane.request("GET", JWKS).json()["keys"]
        site.paste("kill $! || true; wait; rm forward.log")  # the next login needs the forwarded port
        site.replace_kubernetes()
        assert site.plane.request("GET", JWKS).json()["keys"] != old_keys
        pods = [site.chart.pod(number) for number in range(2)]
        site.pods.install(replicas=len(pods))
        if server == OPENBAO:
            assert recover(site, pods) == pods[0]
            assert_in_cluster_login_works(site)
        else:
            # All of Vault's pods start at once, and the restore takes the first address that DNS returns.
            site.dns.unlisted.add(pods[0])
            site.pods.until_answers(pods[1], "sys/seal-status")
            assert recover(site, pods) == pods[1]
        assert_no_secret_is_shown(site)


def confirmation(site):
    """Return a restore's confirmation prompt, and the answer to it."""
    return "to continue", site.for_product("openbao/openbao")


def log_in(site):
    """Log in to the servers through the leader's Service."""
    forward, *login = commands("Reach the servers")
    label = f"{site.chart.name}-active=true"
    wait_until("the leader's label", lambda: site.plane.pods(site.namespace, label), seconds=60)
    site.paste(f"{forward} > forward.log 2>&1 &\nuntil grep -qs Forwarding forward.log; do sleep 0.1; done")
    site.paste("\n".join(login), [(HIDDEN, site.root_token)])


def create_in_cluster_login(site):
    """Set up the JWT login of earlier installations beside the page's login. It needs a server in a pod."""
    document = yaml.safe_load(DOCUMENT)
    document["spec"]["backup"] = {"schedule": "@daily", "target": {"bucket": BUCKET}, "jwtAuthRole": "by-jwt"}
    (site.safe / "jwt.yaml").write_text(yaml.safe_dump(document))
    site.paste("bao-backup policy server --config jwt.yaml --in-cluster | sh -e")


def assert_in_cluster_login_works(site):
    """Check that the restored JWT login, unchanged, accepts a token of the new Kubernetes."""
    token = site.plane.token("openbao-backup-serviceaccount", site.namespace, audience=AUDIENCE)
    login = site.pods.call_api(
        site.first_pod, "PUT", "auth/jwt-operator/login", {"role": "by-jwt", "jwt": token}
    )
    assert login["auth"]["policies"] == ["bao-backup"]


def set_up(site):
    """Follow the numbered steps to an encrypted, drilled backup, although the issuer's keys are private."""
    anonymous = client.request("GET", site.plane.issuer + JWKS, context=site.plane.authority.client_context())
    assert anonymous.status == 403
    site.call_api("POST", "sys/mounts/secret", {"type": "kv"})
    site.call_api("PUT", SECRET, OLD)
    site.paste("\n".join(commands("1")))
    site.save_files(SECRETS, VALUES, DOCUMENT)
    site.paste("\n".join((f'PATH="{site.administrator.client()}:$PATH"', *commands("2"))))
    for command in commands("3", "4", "5"):
        site.paste(command)
    key = site.status()["lastBackupName"]
    assert site.store.root.get(BUCKET, key).startswith(b"age-encryption.org/")
    assert site.store.root.keys_in(BUCKET, f"{key}.drilled-")
    assert ": Loaded on " in site.status()["restoreTest"]["last"]["message"]
    assert "/ops" in {request.target for request in site.receiver.requests}


def scrub_and_prune(site):
    """Have the manager run a scrub and a prune, each with its own access keys."""

    def schedule(task, expression):
        patch = json.dumps({"spec": {"backup": {task: {"schedule": expression}}}})
        site.plane.kubectl(
            "patch", f"baoc/{site.chart.name}", "-n", site.namespace, "--type=merge", "--patch", patch
        )

    for task in ("scrub", "prune"):
        schedule(task, "@every 1s")
        wait_until(task, lambda task=task: site.status()[task].keys() & {"active", "last"}, seconds=120)
        schedule(task, "@yearly")
        wait_until(task, lambda task=task: "active" not in site.status()[task], seconds=120, every=0.2)
        assert site.status()[task]["last"]["outcome"] == "Passed", site.status()[task]
    assert site.store.root.keys_in(BUCKET, f"{site.status()['lastBackupName']}.verified-")
    true = {each["type"] for each in site.status()["conditions"] if each["status"] == "True"}
    assert {"BackupsVerified", "BackupsPruned", "RestoreProven"} <= true


def bring_one_secret_back(site):
    """Recover one secret from outside Kubernetes, with the safe's identity."""
    site.call_api("DELETE", SECRET)
    keys = [(f"Unseal key {number} of", key) for number, key in enumerate(site.unseal_keys, 1)]
    site.paste("\n".join(commands("Reach the backups", "Bring one secret")), [*keys, ("(yes/no)", "yes")])
    assert site.call_api("GET", SECRET)["data"] == OLD
    assert "Unsealed" in site.paste(*commands("Other commands"), keys)


def roll_back(site):
    """Roll the cluster back by a Job, with the role for restores and the cluster's identity."""
    site.call_api("PUT", SECRET, NEW)
    (step,) = (step for step in STEPS if step.matches("Roll the cluster back"))
    shown = site.for_product(step.prints)
    printed = site.paste(step.text, [confirmation(site)], shown)
    assert not_printed(shown, printed) == [], printed
    assert site.call_api("GET", SECRET)["data"] == OLD
    assert site.store.root.keys_in(BUCKET, f"{site.status()['lastBackupName']}.pinned-")


def assert_quiet(site):
    """Check that there is no finding, no warning event from the manager, and no failure ping."""
    site.paste("bao-backup health --kubernetes")
    events = site.plane.objects("events", site.namespace)
    ours = [event for event in events if event["involvedObject"]["kind"].startswith("OpenBao")]
    # The kubelet gives its cache of a Secret one second to fill. On a busy machine it fails, and retries.
    ours = [event for event in ours if not re.search(r"failed to sync \w+ cache", event["message"])]
    assert {event["type"] for event in ours} == {"Normal"}, [event["message"] for event in ours]
    wait_until("a ping", lambda: "/ping" in {each.target for each in site.receiver.requests}, seconds=120)
    assert "/ping/fail" not in {request.target for request in site.receiver.requests}


def keep_what_survived(site):
    """Check that a recovery keeps settings newer than the safe, and that the quarterly diff shows them."""

    def read(kind, name):
        return site.plane.kubectl("get", kind, site.for_product(name), "-n", site.namespace, "-o", "yaml")

    apply, compare = (
        block.text
        for block in blocks_of((ROOT / "docs/how-to/keep-it-working.md").read_text(encoding="utf-8"))
        if block.heading == "On Kubernetes"
    )
    site.paste(NEWER_THAN_THE_SAFE)
    keys, ca = read("secret", "openbao-backup-s3"), read("secret", "openbao-ca")
    fill_in, _, install, *_ = DISASTER
    site.paste(with_values(fill_in.text, {"NEW_CA": "new-ca.crt"}))
    # `kubectl create` fails for each object that still exists.
    site.paste(re.sub(r"(?m)^kubectl create .*", r"\g<0> 2>&1 | grep -c AlreadyExists || true", install.text))
    assert read("secret", "openbao-backup-s3") == keys
    assert read("secret", "openbao-ca") != ca
    assert read("secret", "openbao-prune-s3")
    assert "keepMonthly: 84" in read("baoc", "openbao")
    differences = site.paste(re.sub(r"(?m)^kubectl diff .*", r"! \g<0>", compare))
    for changed in ("keepMonthly: 84", "secretAccessKey: '*** (before)'", "newer.example"):
        assert changed in differences
    site.paste(apply)
    assert "newer.example" not in site.paste(compare)


def recover(site, pods):
    """Follow the disaster page, and return the name of the pod that was restored.

    Afterwards all pods must serve the old secret, and the restored login must make a backup without any
    change.
    """
    # The page says to skip the new issuer's step for this login. tests/servers/policies covers that step.
    fill_in, volumes, install, prepare, restore, *after_restore = DISASTER
    choose_pod, join, unseal, ready, peers, back_up, _ = after_restore
    site.save_values(VALUES)
    for block in (fill_in, volumes, install, prepare):
        site.paste(block.text)
    printed = site.paste(restore.text, [confirmation(site)], restore.prints)
    assert not_printed(restore.prints, printed) == [], printed
    (restored_pod,) = set(re.findall(r"unseal the pod (\S+)", printed))
    site.dns.unlisted.clear()
    (document,) = site.plane.objects("openbaorestores", site.namespace)
    assert (document["status"]["phase"], document["status"]["reason"]) == ("Completed", "RestoreAwaitingKeys")
    restored = document["status"]["snapshotKey"]
    assert "bao-backup pin" not in printed

    # The restored pod is unsealed with the restore's printed commands, the others with the page's.
    answers = [(HIDDEN, key) for key in site.unseal_keys]
    site.paste("\n".join(re.findall(r"^    (.*kubectl .*)$", printed, re.MULTILINE)), answers)
    for pod in sorted({*pods} - {restored_pod}):
        site.paste(with_values(choose_pod.text, {"RESTORED_POD": restored_pod, "POD": pod}))
        site.paste(with_values(join.text, {"POD_CA": CA_IN_POD}))
        for answer in answers:
            site.paste(unseal.text, [answer])
        site.paste(ready.text)
    for pod in pods:
        assert site.pods.until_answers(pod, SECRET, token=site.root_token)["data"] == OLD
    log_in(site)
    assert sorted(re.findall(r"(\S+)\.\S+:8201", site.paste(peers.text))) == pods

    site.paste(back_up.text)
    key = site.status()["lastBackupName"]
    assert key != restored
    assert f"{key}.json" in site.store.root.keys_in(BUCKET)
    return restored_pod


def assert_no_secret_is_shown(site):
    """Check that no output or object shows a secret, and that the safe's identity is gone from Kubernetes."""
    (restore,) = site.plane.objects("openbaorestores", site.namespace)
    log = site.plane.kubectl("logs", f"job/restore-{restore['metadata']['name']}", "-n", site.namespace)
    objects = site.plane.kubectl("get", "baoc,obrestore,jobs,events", "-n", site.namespace, "-o", "yaml")
    shown = site.printed + log + objects
    assert not TOKENS.search(shown)
    assert [key for key in (*site.unseal_keys, "AGE-SECRET-KEY") if key in shown] == []
    assert site.plane.find("secret", "disaster-identity", site.namespace) is None
