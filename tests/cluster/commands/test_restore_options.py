"""`restore --kubernetes`: each option reaches the document or is refused, and printed commands work."""

import shlex
from functools import reduce

import click
import pytest
from pyrage import x25519
from tests.cluster.commands.test_manager import command
from tests.cluster.commands.test_restore import KEY, SAFETY, add, documents, restore
from tests.cluster.restores.site import request_restore, restore_event_reasons, until_phase
from tests.harness.kubernetes import pod_fates
from tests.harness.receivers import Hook

from bao_backup.cli.commands.restore.command import restore_command
from bao_backup.cli.commands.restore.kubernetes_options import REJECTED_OPTIONS
from bao_backup.core.restore.rewording import FIELD_BY_OPTION
from bao_backup.flows.catalog.hints import DocumentLookupHints

pytestmark = pytest.mark.servers

OPTIONS = {option.opts[0]: option for option in restore_command.params}
#: These options control the command itself, and other tests cover them.
OF_COMMAND = {"--kubernetes", "--kubeconfig", "--context", "--cluster", "--yes", "--output", "--verbose"}
OF_COMMAND |= {"--dry-run"}
CHOICES = ("--key", "--latest", "--before")
#: For each option that maps to a field: its value, and the field's expected value.
VALUES = {
    "--key": (f"vault/prod/{KEY}",) * 2,
    "--before": ("2026-11-22", "2026-11-22T00:00:00Z"),
    "--target-name": ("far", "far"),
    "--expect-sha256": ("ab" * 32, f"sha256:{'ab' * 32}"),
    "--expect-version": ("2.7.2", "2.7.2"),
    "--expect-cluster-id": ("an-id", "an-id"),
    "--identity-secret": ("keys", {"name": "keys"}),
    "--deadline": ("90m", 5400),
}


def add_with_secondary(site):
    """Create a cluster with the secondary target `far`."""
    add(site)
    target = {"endpoint": "https://127.0.0.1:9", "bucket": "far", "credentialsSecretRef": {"name": "far"}}
    site.change({"spec": {"backup": {"secondaryTargets": [{"name": "far", "target": target}]}}})


def created_by(site, run):
    """Run a command, and delete the document that it created. Return the result and the document."""
    answer = run()
    (document,) = documents(site) or pytest.fail(answer.err)
    path = f"/apis/{document['apiVersion']}/namespaces/{site.namespace}/openbaorestores"
    site.delete(f"{path}/{document['metadata']['name']}")
    return answer, document


def pasted(site, text, before):
    """Run the bao-backup command that follows the words `before` in the text."""
    line = next(line for line in text.splitlines() if f"{before}bao-backup " in line)
    words = shlex.split(line.partition(f"{before}bao-backup ")[2])
    return command(*words, *(() if "--yes" in words else ("--yes",)), kubeconfig=site.plane.kubeconfig)


@pytest.mark.parametrize("choice", CHOICES)
def test_options_that_map_to_fields_set_them_in_the_stored_document(site, choice):
    """The command is `restore --kubernetes`, and the document is an OpenBaoRestore. --init is not tried."""
    site.node.decide(site.namespace, "bao", pod_fates.Succeeds())
    add_with_secondary(site)
    given = [name for name in OPTIONS if name in FIELD_BY_OPTION and (name == choice or name not in CHOICES)]
    # --init conflicts with some other options. restores/test_initialize.py covers it.
    given.remove("--init")
    words = [word for name in given for word in (name, *VALUES.get(name, ())[:1])]
    with site.managed():
        _, document = created_by(site, lambda: restore(site, *words, "--yes"))
    for name in given:
        path, _, flag = FIELD_BY_OPTION[name].partition(": ")
        expected = flag == "true" if OPTIONS[name].is_flag else VALUES[name][1]
        assert reduce(dict.get, path.split("."), document) == expected, name


def test_options_that_a_restore_document_cannot_express_exit_1_with_a_reason(site, tmp_path):
    """The command is `restore --kubernetes`, which must not silently ignore an option.

    Options that control the command itself, such as --yes, are not tried.
    """
    add(site)
    (tmp_path / "file").touch()
    values = {"DURATION": "1m", "RECIPIENT": str(x25519.Identity.generate().to_public())}
    reasons = {"--find-out": "cannot use --kubernetes", "--former": "requires --find-out"}
    reasons |= {
        name: f"{name} cannot be used with --kubernetes: {why}" for name, (why, _) in REJECTED_OPTIONS.items()
    }
    for name in OPTIONS.keys() - FIELD_BY_OPTION.keys() - OF_COMMAND:
        option = OPTIONS[name]
        is_folder = isinstance(option.type, click.Path) and not option.type.file_okay
        value = values.get(option.metavar) or str(tmp_path if is_folder else tmp_path / "file")
        answer = restore(site, "--latest", "--yes", name, *(() if option.is_flag else (value,)))
        assert (answer.code, reasons[name] in answer.error_line) == (1, True), answer.err
    assert documents(site) == []


def test_the_undo_command_after_a_restore_from_a_secondary_target_uses_that_target(site):
    """The status names that target too. The Job's warning is reworded to name options instead of fields."""
    fate = pod_fates.Succeeds(safety_key=SAFETY, warnings=("it needs force: true (--force)",))
    site.node.decide(site.namespace, "bao", fate)
    add_with_secondary(site)
    kept = ("--target-name", "far", "--force", "--identity-secret", "keys")
    with site.managed():
        answer, first = created_by(
            site, lambda: restore(site, "--latest", *kept, "--expect-version", "2.7.2", "--yes")
        )
        _, back = created_by(site, lambda: pasted(site, answer.err, "To undo this restore, run: "))
    assert "warning: it needs --force\n" in answer.err
    assert first["status"]["safetyBackupTarget"] == "far"
    assert first["status"]["message"].endswith(f"spec.source: {{key: {SAFETY}, targetName: far}}")
    assert back["spec"] == first["spec"] | {"source": {"key": SAFETY, "targetName": "far"}}


def test_a_failed_jobs_hint_is_printed_as_a_command_that_restores_the_suggested_key(site):
    """The Job's hint names a field of the restore document, which `restore` turns into a command to paste."""
    hint = f"for the last one before the loss, {DocumentLookupHints().restore_key(f'vault/prod/{KEY}')}"
    site.node.decide(site.namespace, "bao", pod_fates.Fails("BackupUnexpected", f"choose: no; {hint}", 6))
    add(site)
    with site.managed():
        refused, first = created_by(site, lambda: restore(site, "--latest", "--force", "--yes"))
        _, again = created_by(site, lambda: pasted(site, refused.err, "run: "))
    assert (refused.code, again["spec"]) == (6, first["spec"] | {"source": {"key": f"vault/prod/{KEY}"}})


def test_a_restores_warning_becomes_an_event_a_notification_and_part_of_status(site):
    site.node.decide(site.namespace, "bao", pod_fates.Succeeds(warnings=("it lacks 88 records",)))
    site.add()
    request_restore(site, "back")
    site.plane.create(f"/api/v1/namespaces/{site.namespace}/configmaps", {"metadata": {"name": "told"}})
    site.bind(site.namespace, {("", "configmaps", "get"), ("", "configmaps", "patch")}, ["told"])
    with Hook() as hook:
        options = [f"--notify={hook.address}", "--notify-config-map=told"]
        operator = site.operator("telling", lease=True, options=options)
        operator.start()
        until_phase(site, "back", "Completed")
        site.until("the event", lambda: "RunWarning" in restore_event_reasons(site, "back"))
        site.until("the notification", hook.notifications)
        operator.stop()
    assert hook.notifications() == [("firing", "RunWarning", f"{site.namespace}/bao")]
    shown = command("status", "--kubernetes", "--namespace", site.namespace, kubeconfig=site.plane.kubeconfig)
    assert "it lacks 88 records" in shown.out
