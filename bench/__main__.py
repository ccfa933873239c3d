"""`python -m bench`: measure, print tables, and write the page where asked to."""

from __future__ import annotations

import argparse
import dataclasses
import os
import platform
import re
import subprocess
import sys
import tempfile
import time
import traceback
from datetime import date
from importlib.metadata import version
from pathlib import Path

import msgspec
from msgspec.structs import replace
from tests.harness import build
from tests.harness.openbao.server_program import OPENBAO

from bench.cases import CASES
from bench.document import document, section_text
from bench.plan import FULL, GIB, QUICK, Load, Plan
from bench.report import Run
from bench.stage import staged
from bench.usage.figures import processors_busy

#: The options that change the plan, with their help.
SIZES = {
    "runs": f"rounds of each comparison ({FULL.runs}; of long ones 1 to {FULL.in_time}, unless given)",
    "times": "so many times the data in the cases backup, restore, verify and opening (1)",
    "clusters": f"of the cases operator and page ({FULL.clusters:,})",
    "due": "how many of the operator's clusters are due at once (1 of 10)",
    "rest": f"seconds that the operator is watched at rest ({FULL.operator.rest:g})",
    "records": f"of the cases secrets ({FULL.records:,}) and recover ({2 * FULL.recovered:,})",
}


def main(arguments: list[str] | None = None) -> int:
    """Run the chosen cases; the exit status is 1 when one of them has no figures."""
    options = _options(arguments)
    if options.stored:
        run = options.stored
        _save(run, options)
    else:
        run = _measure(options)
    lacking = [name for name in run.cases if name not in run.sections]
    if lacking:
        print(f"bench: no figures of {', '.join(lacking)}", file=sys.stderr)
    return 1 if lacking else 0


def _options(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"of {', '.join(CASES)} (all)")
    parser.add_argument("--quick", action="store_true", help="small sizes: shows that it runs, not how fast")
    for name, words in SIZES.items():
        parser.add_argument(f"--{name}", type=_positive, metavar="N", help=words)
    parser.add_argument("--write", type=Path, metavar="FILE", help="write the page, after each case")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the figures, after each case")
    parser.add_argument(
        "--from", dest="stored", type=_stored, metavar="FILE", help="measure nothing: take what --json wrote"
    )
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.cases if name not in CASES]:
        parser.error(f"unknown: {', '.join(unknown)}; there are {', '.join(CASES)}")
    if options.stored and (_given(options) or not options.write):
        parser.error("--from needs --write, and takes no cases or sizes")
    return options


def _positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError(f"expected a number of 1 or more, not {text}")
    return int(text)


def _stored(file: str) -> Run:
    try:
        return msgspec.json.decode(Path(file).read_bytes(), type=Run)
    except (OSError, msgspec.DecodeError) as error:
        raise argparse.ArgumentTypeError(f"expected a file that --json wrote: {error}") from error


def _given(options: argparse.Namespace) -> list[str]:
    """The words of the command that decide what is measured."""
    sizes = [f"--{name} {getattr(options, name)}" for name in SIZES if getattr(options, name)]
    return [*(["--quick"] if options.quick else []), *sizes, *options.cases]


def _plan(options: argparse.Namespace) -> Plan:
    plan, times = QUICK if options.quick else FULL, options.times or 1
    clusters = options.clusters or plan.operator.clusters
    due = options.due or (max(clusters // 10, 1) if options.clusters else plan.operator.due)

    def larger(loads: tuple[Load, ...]) -> tuple[Load, ...]:
        return tuple(replace(load, size=load.size * times) for load in loads)

    restarts = options.runs or plan.operator.restarts
    scale = replace(plan.operator, clusters=clusters, due=due, restarts=restarts)
    return replace(
        plan,
        runs=options.runs or plan.runs,
        in_time=0 if options.runs else plan.in_time,
        backups=larger(plan.backups),
        restores=larger(plan.restores),
        verify=plan.verify * times,
        operator=replace(scale, rest=options.rest or scale.rest),
        clusters=options.clusters or plan.clusters,
        records=options.records or plan.records,
        recovered=options.records // 2 if options.records else plan.recovered,
    )


def _measure(options: argparse.Namespace) -> Run:
    plan, command = _plan(options), " ".join(["python -m bench", *_given(options)])
    today = date.today().isoformat()  # noqa: DTZ011 - the reader's own day
    run = Run(today, command, _machine(), _versions(), options.cases or list(CASES))
    _save(run, options)
    for name in run.cases:
        begun, busy = time.monotonic(), processors_busy(0.1 if options.quick else 1)
        try:
            with (
                tempfile.TemporaryDirectory(prefix="bench-") as folder,
                staged(Path(folder) / "case", _say) as stage,
            ):
                run.sections[name] = dataclasses.replace(CASES[name](stage, plan), busy=busy)
                print(f"{section_text(run.sections[name])}\n", flush=True)
        except Exception as error:  # noqa: BLE001 - it is reported, and the other cases still count
            traceback.print_exc()
            run.sections.pop(name, None)
            run.failed[name] = f"{type(error).__name__}: {error}"
        _save(run, options)
        _say(f"{name} {'FAILED after' if name in run.failed else 'took'} {time.monotonic() - begun:.0f} s")
    return run


def _save(run: Run, options: argparse.Namespace) -> None:
    if options.json:
        options.json.write_bytes(msgspec.json.format(msgspec.json.encode(run)))
    if options.write:
        options.write.write_text(document(run), encoding="utf-8")


def _machine() -> str:
    model = re.search(r"^model name\s*: (.+)$", Path("/proc/cpuinfo").read_text("utf-8"), re.MULTILINE)
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / GIB
    name, kernel = model[1] if model else platform.machine(), platform.release().partition("-")[0]
    return f"{len(os.sched_getaffinity(0))} cores ({name}), {memory:.0f} GiB of memory, Linux {kernel}"


def _versions() -> str:
    curl = subprocess.run(["curl", "--version"], capture_output=True, text=True, check=True).stdout
    packaged = {
        "Vault": "vault",
        "MinIO": "minio-server",
        "rclone": "rclone",
        "Kubernetes": "kubernetes-server",
    }
    versions = {
        "bao-backup": version("bao-backup"),
        "Python": platform.python_version(),
        "OpenBao": OPENBAO.split()[1],
        **{name: build.PROGRAMS.version_of(package) for name, package in packaged.items()},
        "curl": curl.split()[1],
    }
    return ", ".join(f"{name} {number}" for name, number in versions.items())


def _say(words: str) -> None:
    print(f"  {words}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
