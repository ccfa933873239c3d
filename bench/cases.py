"""The benchmark cases by name, in the order in which the page shows them."""

from collections.abc import Callable

from bench.backup.encrypted import encrypted
from bench.backup.small import small_backup
from bench.backup.speed import backup, other_servers
from bench.catalogue import catalogue
from bench.copies import copies
from bench.first_copy import first_copy
from bench.fleet import fleet
from bench.history import history
from bench.limited_link import limited_link
from bench.lost_ca import lost_ca
from bench.lost_cluster import lost_cluster
from bench.opening import opening
from bench.operator.scale import operator
from bench.plan import Plan
from bench.recovering import recovering
from bench.replay.memory import identities, memory
from bench.replay.start import start
from bench.report import Section
from bench.restoring import restore
from bench.revoked import revoked
from bench.stage import Stage
from bench.targets import targets
from bench.verifying import verify

#: The cases whose summaries open the page.
HEADLINE = ("backup", "small", "memory", "identities", "start")
CASES: dict[str, Callable[[Stage, Plan], Section]] = {
    "backup": backup,
    "small": small_backup,
    "encrypted": encrypted,
    "targets": targets,
    "copies": copies,
    "first-copy": first_copy,
    "memory": memory,
    "identities": identities,
    "start": start,
    "servers": other_servers,
    "restore": restore,
    "disaster": lost_cluster,
    "catalogue": catalogue,
    "operator": lambda stage, plan: operator(stage.folder, plan.operator, stage.say),
    "verify": verify,
    "link": limited_link,
    "opening": opening,
    "history": history,
    "fleet": fleet,
    "recover": lambda stage, plan: recovering(stage.folder, plan, stage.say),
    "pki": lambda stage, plan: lost_ca(stage.folder, plan, stage.say),
    "revoked": lambda stage, plan: revoked(stage.folder, plan, stage.say),
}
