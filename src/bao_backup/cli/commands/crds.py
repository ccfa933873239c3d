"""`bao-backup crds`: the CRDs of the documents."""

from pathlib import Path

import click

from bao_backup.adapters.kubernetes.crds.crds import build_crds, to_yaml
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.ownership import describe_os_error
from bao_backup.terminal.output import write_data

EPILOG = """\b
Examples:
  bao-backup crds | kubectl apply -f -
  bao-backup crds --output-folder deploy/crds
"""


@click.command("crds", epilog=EPILOG)
@click.option(
    "--output-folder",
    type=click.Path(path_type=Path, file_okay=False),
    help="Write each CRD to a file in this folder, instead of printing it.",
)
@verbose_option
def crds_command(*, output_folder: Path | None) -> None:
    """Print the OpenBaoCluster and OpenBaoRestore CRDs as YAML.

    You do not need them if the OpenBao operator's CRDs are installed.
    """
    texts = {f"{plural}.yaml": to_yaml(crd) for plural, crd in build_crds().items()}
    if output_folder is None:
        write_data("---\n".join(texts.values()).rstrip("\n"))
        return
    try:
        output_folder.mkdir(parents=True, exist_ok=True)
        for name, text in texts.items():
            (output_folder / name).write_text(text, encoding="utf-8")
    except OSError as error:
        why = describe_os_error(error)
        hint = "choose a writable folder"
        raise ConfigurationError(f"write the CRDs to {output_folder}", why, hint=hint) from error
