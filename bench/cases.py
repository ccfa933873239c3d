"""The cases by their names, in the order in which they run."""

from __future__ import annotations

from collections.abc import Callable

from bench.backup.speed import backup
from bench.catalogue import catalogue, requests
from bench.many_secrets import many_secrets
from bench.opening import opening
from bench.operator.scale import operator
from bench.page import status_page
from bench.plan import Plan
from bench.recovering import recovering
from bench.replay.memory import identities, memory
from bench.replay.start import start
from bench.report import Section
from bench.restoring import restore
from bench.stage import Stage
from bench.verifying import verify

CASES: dict[str, Callable[[Stage, Plan], Section]] = {
    "backup": backup,
    "restore": restore,
    "catalogue": catalogue,
    "requests": requests,
    "memory": memory,
    "operator": lambda stage, plan: operator(stage.folder, plan.operator, stage.say),
    "identities": identities,
    "start": start,
    "verify": verify,
    "opening": opening,
    "page": lambda stage, plan: status_page(stage.folder, plan.clusters),
    "secrets": lambda stage, plan: many_secrets(stage.folder, plan.records, plan.history, stage.say),
    "recover": lambda stage, plan: recovering(stage.folder, plan.recovered, stage.say),
}
