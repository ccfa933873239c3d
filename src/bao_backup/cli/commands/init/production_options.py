"""The options of `init` that belong to --production."""

import functools
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import click

from bao_backup.cli.commands.init.prompts import INIT_ACTION
from bao_backup.cli.selection.explicit_options import explicit_option_names
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.setup.logins import DEFAULT_ROLE_PREFIX

DEFAULT_NAME = "vault"
_PATH = click.Path(path_type=Path, readable=False)
#: The options of plain `init` that --production refuses, and what to do instead.
_REFUSED = {
    "login": "omit it: the command creates an AppRole",
    "notify": "a receiver's URL is a secret: type it at the prompt, or give --notify-file",
}
_OPTIONS = (
    click.option(
        "--production",
        is_flag=True,
        help="Create the recommended set-up: logins, encryption, drills and a safe.",
    ),
    click.option(
        "--update-safe",
        is_flag=True,
        help="With --production: bring an existing safe up to date with the host's files.",
    ),
    click.option(
        "--safe",
        metavar="FOLDER",
        help="With --production: the folder for what a recovery needs. An existing safe sets up a new host.",
    ),
    click.option(
        "--cluster",
        metavar="[NAMESPACE/]NAME",
        help=f"With --production: the cluster's name. Default: {DEFAULT_NAME}.",
    ),
    click.option(
        "--credentials",
        type=_PATH,
        help="With --production: file or folder with the keys of the store's user that makes backups.",
    ),
    click.option(
        "--prune-credentials",
        type=_PATH,
        help="With --production: file or folder with the keys of the store's user that deletes old backups.",
    ),
    click.option(
        "--offsite",
        metavar="URL",
        help="With --production: a second bucket or folder, which keeps a copy of every backup.",
    ),
    click.option(
        "--offsite-credentials",
        type=_PATH,
        help="With --production: file or folder with the keys of the offsite store's user.",
    ),
    click.option(
        "--store-ca",
        type=_PATH,
        metavar="FILE",
        help="With --production: the CA of each store, in one PEM file. Default: AWS_CA_BUNDLE.",
    ),
    click.option(
        "--notify-file",
        type=_PATH,
        help="With --production: file with NAME=URL lines. The name ping is for the dead man's switch.",
    ),
    click.option(
        "--role-prefix",
        metavar="NAME",
        default=DEFAULT_ROLE_PREFIX,
        show_default=True,
        help="With --production: call the policies and AppRoles NAME-backup and NAME-restore.",
    ),
    click.option(
        "--accept-other-addresses",
        is_flag=True,
        help="With an existing safe: accept servers that it does not name as production.",
    ),
    click.option(
        "--accept-existing-backups",
        is_flag=True,
        help="With a new safe: accept a target that has earlier backups. They are kept.",
    ),
)


class ProductionOptions(NamedTuple):
    """The values of these options."""

    update_safe: bool
    safe: str | None
    cluster: str | None
    credentials: Path | None
    prune_credentials: Path | None
    offsite: str | None
    offsite_credentials: Path | None
    store_ca: Path | None
    notify_file: Path | None
    role_prefix: str
    accept_other_addresses: bool
    accept_existing_backups: bool


def production_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options, as the one argument `production`. It is None without --production."""

    @functools.wraps(command)
    def with_production(*, production: bool, **others: Any) -> Any:
        options = ProductionOptions(*(others.pop(name) for name in ProductionOptions._fields))
        for name, option in explicit_option_names().items():
            if production and name in _REFUSED:
                why = f"{option} cannot be used with --production"
                raise ConfigurationError(INIT_ACTION, why, hint=_REFUSED[name])
            if not production and name in ProductionOptions._fields:
                raise ConfigurationError(INIT_ACTION, f"{option} needs --production", hint="add --production")
        return command(production=options if production else None, **others)

    for option in reversed(_OPTIONS):
        option(with_production)
    return with_production
