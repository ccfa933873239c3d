"""`bao-backup dev-server`: a development server for trying out bao-backup."""

import errno
import signal
import ssl
import threading
from pathlib import Path

import click

from bao_backup.adapters.devserver import serve_development
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.file_names import redact_path
from bao_backup.host.ownership import describe_os_error
from bao_backup.host.paths import exists
from bao_backup.terminal.output import write_out

EPILOG = """\b
Examples:
  bao-backup dev-server
  bao-backup dev-server --port 8200 --padding 100000000 --rate 5000000
"""


@click.command("dev-server", epilog=EPILOG)
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    metavar="PORT",
    default=8200,
    show_default=True,
    help="Port to listen on; 0 chooses a free port.",
)
@click.option(
    "--padding",
    type=click.IntRange(0),
    metavar="BYTES",
    default=0,
    help="Add this many bytes to each snapshot.",
)
@click.option(
    "--rate",
    type=click.IntRange(0),
    metavar="BYTES",
    default=0,
    help="Send snapshots at this many bytes per second. Default: no limit.",
)
@click.option("--certificate", type=click.Path(path_type=Path), help="Serve TLS with this PEM certificate.")
@click.option(
    "--key",
    type=click.Path(path_type=Path),
    help="Private key of the certificate, if it is in a separate file.",
)
@verbose_option
def dev_server_command(
    *, port: int, padding: int, rate: int, certificate: Path | None, key: Path | None
) -> None:
    """Run a stand-in for OpenBao on localhost, to try bao-backup offline. Ctrl-C stops it.

    This is not OpenBao: it implements only a part of the API, but serves real snapshot archives. It stores
    nothing on disk. Do not put real secrets into it.
    """
    if key is not None and certificate is None:
        raise ConfigurationError("serve TLS", "--key needs --certificate", hint="add --certificate")
    for file in filter(None, (certificate, key)):
        if not exists(file):
            why = f"{redact_path(file)} does not exist"
            raise ConfigurationError("serve TLS", why, hint="check --certificate and --key")
    stop = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stop.set())
    try:
        serve_development(
            print_line=write_out,
            stop=stop,
            port=port,
            padding=padding,
            rate=rate,
            certificate=certificate,
            key=key,
        )
    except ssl.SSLError as error:
        why = "the PEM file has no certificate, or the key does not match it"
        raise ConfigurationError("serve TLS", why, hint="check --certificate and --key") from error
    except OSError as error:
        hint = "choose another --port" if error.errno == errno.EADDRINUSE else "check --certificate and --key"
        why = describe_os_error(error)
        raise ConfigurationError(f"listen on local port {port}", why, hint=hint) from error
