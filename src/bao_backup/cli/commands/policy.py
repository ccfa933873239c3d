"""`bao-backup policy`: prints least-privilege permissions for the store and the server."""

from pathlib import Path
from typing import Any

import click
from msgspec.structs import replace

from bao_backup.cli.selection.cluster import source_options
from bao_backup.core import shell
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.policies.bundle import to_json_value, to_script
from bao_backup.core.policies.registry import SUBJECTS
from bao_backup.core.policies.request import Accounts, PolicyRequest, Purpose
from bao_backup.terminal.output import print_json, print_message, write_data

EPILOG = """\b
Examples:
  bao-backup policy --config clusters.yaml
  bao-backup policy server --config clusters.yaml --for restore
  bao-backup policy store --config clusters.yaml --output json \\
    | jq '.store.files["store-policy.json"]'
"""


@click.command("policy", epilog=EPILOG)
@source_options
@click.argument(
    "subjects", metavar="[store|server|lifecycle]...", nargs=-1, type=click.Choice(list(SUBJECTS))
)
@click.option(
    "--for",
    "purpose",
    type=click.Choice([purpose.value for purpose in Purpose]),
    default=Purpose.BACKUP.value,
    show_default=True,
    help="What the permissions are for. backup also verifies, and prunes unless there is a prune Secret;"
    " copy writes to a secondary target; verify reads backups and records the results;"
    " read changes nothing, as for a rehearsal or an audit.",
)
@click.option(
    "--target-name", metavar="NAME", help="Print the permissions for this target. Default: primary."
)
@click.option("--issuer", metavar="URL", default="", help="Issuer of the pods' service account tokens.")
@click.option(
    "--issuer-ca", metavar="FILE", default="", help="CA certificate of the issuer, if it is private."
)
@click.option(
    "--in-cluster",
    is_flag=True,
    help="Let the method jwt trust the Kubernetes cluster that the server runs in, instead of an issuer."
    " Needs OpenBao 2.6 or later.",
)
@click.option(
    "--subject",
    metavar="NAME",
    default="",
    help="Subject of those tokens. Default: the pod's ServiceAccount.",
)
@click.option("--force", is_flag=True, help="With --for restore: also allow forced restores.")
@click.option(
    "--output",
    "-o",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    help="Output format; text is a shell script.",
)
def policy_command(
    *,
    config: Path | None,
    cluster: str | None,
    secrets: Path | None,
    subjects: tuple[str, ...],
    purpose: str,
    target_name: str | None,
    output: str,
    **overrides: Any,
) -> None:
    """Print least-privilege permissions for the store, and for OpenBao or Vault.

    "store" prints the permissions for the target, "server" the policy and role for OpenBao, and "lifecycle"
    bucket rules that match the retention policy. By default, all three are printed.

    The command changes nothing. Review the script, fill in its placeholders, and run it with sh -e. You can
    run it again. Restores have their own role (--for restore), so the login for backups cannot restore.
    """
    request = _policy_request(config, cluster, secrets, Purpose(purpose), target_name)
    request = replace(request, **{name: value for name, value in overrides.items() if value})
    if subjects:
        selected = [subject for subject in SUBJECTS if subject in subjects]
    elif request.target_name:
        selected = [subject for subject in SUBJECTS if subject != "server"]
    else:
        selected = list(SUBJECTS)
    sheets = tuple(SUBJECTS[subject](request) for subject in selected)
    if output == "json":
        print_json({sheet.subject: to_json_value(sheet) for sheet in sheets})
    else:
        write_data(to_script(sheets))


def _policy_request(
    config: Path | None, cluster: str | None, secrets: Path | None, purpose: Purpose, target: str | None
) -> PolicyRequest:
    """Build the request from the document, even an incomplete one, or else from the environment."""
    from bao_backup.cli.selection.cluster import load_settings, open_document
    from bao_backup.core.policies.from_document import (
        policy_request_for_document,
        policy_request_for_run,
        policy_request_for_target,
    )

    if config is not None:
        with open_document(config, cluster) as document:
            accounts = _service_accounts(document.metadata.name)
            backup = document.spec.backup
            if target:
                return policy_request_for_target(document, target, purpose, accounts)
            for secondary in backup.secondary_targets if backup else ():
                name = shell.quote(secondary.name)
                print_message(f"the target {name} needs its own permissions: add --target-name {name}")
            return policy_request_for_document(document, purpose, accounts)
    if target:
        raise ConfigurationError(
            "use --target-name", "targets have names only in a configuration", hint="pass --config"
        )
    settings = load_settings(config, cluster, secrets)
    return policy_request_for_run(settings, purpose, _service_accounts(settings.name))


def _service_accounts(cluster: str) -> Accounts:
    """Return the names of the ServiceAccounts of the cluster's backup and restore Jobs."""
    from bao_backup.adapters.kubernetes.api import objects

    components = (objects.BACKUP_COMPONENT, objects.RESTORE_COMPONENT)
    return Accounts(*(objects.service_account_name(cluster, component) for component in components))
