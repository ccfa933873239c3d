"""`bao-backup policy`: prints the least rights in the store and the server, ready to paste."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click
from msgspec.structs import replace

from bao_backup.cli.selection.cluster import source_options
from bao_backup.core.policies.bundle import to_script, to_value
from bao_backup.core.policies.registry import SUBJECTS
from bao_backup.core.policies.request import Accounts, PolicyRequest, Purpose
from bao_backup.terminal.output import print_json, write_out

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
    type=click.Choice([each.value for each in Purpose]),
    default=Purpose.BACKUP.value,
    show_default=True,
    help="For a run (which also verifies and prunes), a restore, runs that only prune, copies in the"
    " secondary target, or read-only use.",
)
@click.option(
    "--issuer", metavar="URL", default="", help="Issuer of the pods' tokens, for roles that accept them."
)
@click.option("--issuer-ca", metavar="FILE", default="", help="CA of the issuer, if it is a private one.")
@click.option(
    "--subject",
    metavar="NAME",
    default="",
    help="Subject of the run's tokens, if it is not the ServiceAccount of the pod.",
)
@click.option("--force", is_flag=True, help="With --for restore: also allow forced restores.")
@click.option(
    "--output",
    "-o",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    help="Files and commands for a shell, or JSON for machines.",
)
def policy_command(
    *,
    config: Path | None,
    cluster: str | None,
    secrets: Path | None,
    subjects: tuple[str, ...],
    purpose: str,
    output: str,
    **given: Any,
) -> None:
    """Print least-privilege permissions for a cluster's runs, in the store and in OpenBao or Vault.

    store: the permissions in the target. server: the policy and the role in OpenBao. lifecycle: bucket rules
    that match the retention policy. Without an argument, all three are printed.

    The command only prints. Read the script, complete it, and paste it. Restores have a role of their own
    (--for restore), so that backups cannot restore.
    """
    asked = _policy_request(config, cluster, secrets, Purpose(purpose))
    asked = replace(asked, **{name: value for name, value in given.items() if value})
    chosen = [each for each in SUBJECTS if each in subjects or not subjects]
    sheets = tuple(SUBJECTS[each](asked) for each in chosen)
    if output == "json":
        print_json({sheet.subject: to_value(sheet) for sheet in sheets})
    else:
        write_out(to_script(sheets))


def _policy_request(
    config: Path | None, cluster: str | None, secrets: Path | None, purpose: Purpose
) -> PolicyRequest:
    """The request from the document, even an incomplete one, or else from the environment."""
    from bao_backup.cli.selection.cluster import load_settings, open_document
    from bao_backup.core.policies.from_document import request_of_document, request_of_run

    if config is not None:
        with open_document(config, cluster) as document:
            return request_of_document(document, purpose, _accounts(document.metadata.name))
    settings = load_settings(config, cluster, secrets)
    return request_of_run(settings, purpose, _accounts(settings.name))


def _accounts(cluster: str) -> Accounts:
    from bao_backup.adapters.kubernetes.api import names

    components = (names.BACKUP_COMPONENT, names.RESTORE_COMPONENT)
    return Accounts(*(names.service_account_name(cluster, component) for component in components))
