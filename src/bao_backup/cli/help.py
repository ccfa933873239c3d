"""Groups the options in a long help text by their subject."""

from __future__ import annotations

import functools

import click

#: A command with no more options than this lists them in one section.
SHORT_LIST = 12
#: Title -> options that many commands share. All others are the command's own, and come first.
SECTIONS = {
    "Cluster and target": (
        "config",
        "cluster",
        "secrets",
        "target",
        "target-name",
        "credentials",
        "trusted-key",
    ),
    "Server": ("address", "to", "token-file", "ca-file", "server-name", "allow-insecure", "follow-leader"),
    "Keys": (
        *(
            "identity",
            "identity-secret",
            "encrypt-to",
            "unseal-keys",
            "namespace-keys",
            "static-key",
            "kms",
            "kms-endpoint",
        ),
        *("transit", "transit-token", "transit-ca"),
    ),
    "Kubernetes": ("kubernetes", "kubeconfig", "context"),
    "Notifications": ("notify", "notify-file", "ping"),
    "Output": ("output", "result", "log-format", "quiet", "verbose", "help"),
}
_TITLES = {f"--{name}": title for title, names in SECTIONS.items() for name in names}


def group_options(command: click.Command) -> None:
    """Let the help of this command, and of those below it, print its options in sections. May be repeated."""
    if isinstance(command, click.Group):
        for below in command.commands.values():
            group_options(below)
    elif sum(isinstance(each, click.Option) for each in command.params) > SHORT_LIST:
        command.format_options = functools.partial(_format_options, command)  # type: ignore[method-assign]


def _format_options(command: click.Command, context: click.Context, formatter: click.HelpFormatter) -> None:
    sections: dict[str, list[tuple[str, str]]] = {title: [] for title in ("Options", *SECTIONS)}
    for option in command.get_params(context):
        if isinstance(option, click.Option) and (record := option.get_help_record(context)):
            title = next((_TITLES[name] for name in option.opts if name in _TITLES), "Options")
            sections[title].append(record)
    for title, records in sections.items():
        if records:
            with formatter.section(title):
                formatter.write_dl(records)
