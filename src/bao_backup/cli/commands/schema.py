"""`bao-backup schema`: the JSON Schema of documents, for editors."""

import click

from bao_backup.adapters.kubernetes.crds.json_schema import document_schema
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.terminal.output import print_json

EPILOG = """\b
Examples:
  bao-backup schema > bao-backup.schema.json
Editors with YAML support use the schema if the file starts with:
  # yaml-language-server: $schema=bao-backup.schema.json
"""


@click.command("schema", epilog=EPILOG)
@verbose_option
def schema_command() -> None:
    """Print the JSON Schema of the configuration, for completion and validation in editors."""
    print_json(document_schema())
