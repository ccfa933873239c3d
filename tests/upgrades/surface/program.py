"""The code's surface: commands, the Python API, reasons with their exit codes, metrics and routes."""

import ast
import enum
import importlib
import inspect
import pkgutil
import re
import typing
from http import HTTPStatus

import click
import msgspec
from tests.harness import client
from tests.upgrades.surface.documents import TREE, load

from bao_backup import api as public
from bao_backup.cli.program import program
from bao_backup.core import errors
from bao_backup.managers.http import serve_http
from bao_backup.managers.metrics import (
    COUNTERS,
    FINDING_GAUGES,
    GAUGES,
    HEALTH_GAUGES,
    LABELS,
    READY_METRIC,
    TARGET_GAUGES,
    TARGET_LABELS,
)

NAME = re.compile(r"`((?:[A-Z][a-z0-9]+)+)`")


def commands(command=program, path="bao-backup"):
    """Yield each command with its arguments, options, choices, defaults and environment variables."""
    context = click.Context(command)
    yield f"{path}: command"
    arguments = [each for each in command.params if isinstance(each, click.Argument)]
    for number, argument in enumerate(arguments, 1):
        yield f"{path}: takes argument {number}"
        if argument.required:
            yield f"{path}: needs argument {number}"
        if argument.nargs == -1:
            yield f"{path}: repeats argument {number}"
    for option in command.params:
        if isinstance(option, click.Option):
            yield from _option(path, option)
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield from commands(command.get_command(context, name), f"{path} {name}")


def _option(path, option):
    variables = [option.envvar] if isinstance(option.envvar, str) else option.envvar or ()
    for name in (*option.opts, *option.secondary_opts):
        yield f"{path} {name}: {'flag' if option.is_flag else 'value'}"
        if not name.startswith("--"):
            continue
        yield from (f"{path} {name}: variable {each}" for each in variables)
        yield from (f"{path} {name}: may be {each}" for each in getattr(option.type, "choices", ()))
        if option.multiple:
            yield f"{path} {name}: repeats"
        if option.required:
            yield f"{path}: needs {name}"
        if isinstance(option.default, str | int | float) and option.default:
            yield f"{path} {name}: default {option.default}"


def api():
    """Yield the API's public names, and the attributes of every type that is reachable from them."""
    seen = set()
    for name in public.__all__:
        yield f"api: exports {name}"
        value = getattr(public, name)
        yield from _class(value, seen) if inspect.isclass(value) else _function(name, value, seen)


def _function(path, function, seen):
    parameters = [each for each in inspect.signature(function).parameters.values() if each.name != "self"]
    yield f"{path}: callable"
    for number, each in enumerate(parameters, 1):
        yield f"{path}: takes {each.name}"
        if each.kind is not each.KEYWORD_ONLY:
            yield f"{path}: argument {number} is {each.name}"
        yield f"{path}: " + (
            f"needs {each.name}" if each.default is each.empty else f"default {each.name}={each.default!r}"
        )
    if not inspect.isclass(function):
        yield from _typed(path, "returns", typing.get_type_hints(function)["return"], seen)


def _class(kind, seen):
    if kind in seen:
        return
    seen.add(kind)
    path = kind.__name__
    if issubclass(kind, enum.Enum):
        yield from (f"{path}: {each.name} = {each.value}" for each in kind)
        return
    # Users construct a `Server` themselves, so its constructor is part of the surface.
    if kind is public.Server:
        yield from _function(path, kind, seen)
    if issubclass(kind, msgspec.Struct):
        yield from (f"{path}: JSON field {each.encode_name}" for each in msgspec.structs.fields(kind))
    for name, hint in typing.get_type_hints(kind).items():
        if not name.startswith("_"):
            yield from _typed(f"{path}.{name}", "is", hint, seen)
    for name, member in inspect.getmembers(kind):
        if isinstance(member, property) and not name.startswith("_"):
            yield from _typed(f"{path}.{name}", "is", typing.get_type_hints(member.fget)["return"], seen)
        elif (
            inspect.isfunction(member)
            and not name.startswith("_")
            and kind in (public.Catalogue, public.OpenBackup)
        ):
            yield from _function(f"{path}.{name}", member, seen)


def _typed(path, verb, hint, seen):
    """Yield the type without its module names, which are private, and the facts of the classes in it."""
    text = hint.__name__ if inspect.isclass(hint) else str(hint)
    yield f"{path}: {verb} " + re.sub(r"(?:\w+\.)+(?=\w)", "", text)
    pending = [hint]
    while pending:
        each = pending.pop()
        pending += typing.get_args(each)
        if inspect.isclass(each) and each.__module__.startswith("bao_backup."):
            yield from _class(each, seen)


def reasons():
    """Yield each error's exit code, and the other reasons, events and conditions in errors.md."""
    for module in pkgutil.iter_modules(errors.__path__):
        importlib.import_module(f"{errors.__name__}.{module.name}")
    pending = public.BaoBackupError.__subclasses__()
    while pending:
        kind = pending.pop()
        pending += kind.__subclasses__()
        yield f"{kind.reason}: exit code {kind.exit_code}"
    texts = {
        node.value
        for file in (TREE / "src").rglob("*.py")
        for node in ast.walk(ast.parse(file.read_bytes()))
        if isinstance(node, ast.Constant)
    }
    rows = re.findall(r"^\|.*", (TREE / "docs/reference/errors.md").read_text(encoding="utf-8"), re.MULTILINE)
    names = set(NAME.findall("".join(rows)))
    yield from (f"{name}: in the source" for name in names & texts)


def monitoring():
    """Yield the metrics with their labels, the alerts, and a manager's HTTP routes."""
    for kind, names in (("gauge", GAUGES | HEALTH_GAUGES), ("counter", COUNTERS)):
        yield from (f"{name}: {kind} by {', '.join(LABELS)}" for name in names)
    yield from (f"{name}: gauge by {', '.join(LABELS + TARGET_LABELS)}" for name in TARGET_GAUGES)
    yield from (f"{name}: gauge" for name in (READY_METRIC, *FINDING_GAUGES))
    for group in load("deploy/chart/files/alerts.yaml")["groups"]:
        yield from (f"{rule['alert']}: alert" for rule in group["rules"] if "alert" in rule)
    with serve_http("127.0.0.1:0", alive=lambda: True, ready=lambda: True, read_metrics=list) as address:
        for route in ("/healthz", "/readyz", "/metrics"):
            if client.request("GET", f"http://{address}{route}").status == HTTPStatus.OK:
                yield f"{route}: route"
