"""`bao-backup dev-server`: a development server for first trials."""

from __future__ import annotations

import errno
import os
import signal
import ssl
import threading
from pathlib import Path

import click

from bao_backup.adapters.devserver import serve_development
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.file_names import shown_name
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
    help="Make snapshots larger by this size.",
)
@click.option(
    "--rate",
    type=click.IntRange(0),
    metavar="BYTES",
    default=0,
    help="Send snapshots at this rate, in bytes per second; 0: no limit.",
)
@click.option("--certificate", type=click.Path(path_type=Path), help="Serve TLS with this PEM.")
@click.option(
    "--key",
    type=click.Path(path_type=Path),
    help="The certificate's key, if in another PEM file.",
)
@verbose_option
def dev_server_command(
    *, port: int, padding: int, rate: int, certificate: Path | None, key: Path | None
) -> None:
    """Serve a part of OpenBao's API on loopback, with real snapshot archives, until Ctrl-C.

    Use this server to try bao-backup offline, and for tests. It is not OpenBao. It stores nothing on disk. Do
    not put real secrets into it.
    """
    if key is not None and certificate is None:
        raise ConfigurationError("serve TLS", "--key needs --certificate", hint="give --certificate, too")
    for file in filter(None, (certificate, key)):
        if not os.path.exists(file):
            why = f"{shown_name(file)} does not exist"
            raise ConfigurationError("serve TLS", why, hint="check --certificate and --key")
    stop = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stop.set())
    try:
        serve_development(
            say=write_out,
            stop=stop,
            port=port,
            padding=padding,
            rate=rate,
            certificate=certificate,
            key=key,
        )
    except ssl.SSLError as error:
        why = "the PEM has no certificate, or the key does not belong to it"
        raise ConfigurationError("serve TLS", why, hint="check --certificate and --key") from error
    except OSError as error:
        hint = "choose another --port" if error.errno == errno.EADDRINUSE else "check --certificate and --key"
        why = (error.strerror or "failed").lower()
        raise ConfigurationError(f"serve on port {port} of loopback", why, hint=hint) from error
