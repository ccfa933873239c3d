"""The values of the Helm chart of vault-raft-snapshot-agent (Argelbargel). `config` is the agent's file.

Source: the chart's values and templates of June 2025, and the agent's README on its environment.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import reduce
from typing import Any

from bao_backup.core.convert.conversion import OF_THE_POD, TARGET, Conversion, SecretValue
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.snapshot_agent import VARIABLES, convert_snapshot_agent

#: The chart's defaults, without the address: that is the agent's own pod.
_DEFAULTS = {
    "vault": {"auth": {"kubernetes": {"role": "vault-raft-snapshot-agent"}}},
    "snapshots": {
        "frequency": "1h",
        "retain": 72,
        "storages": {"local": {"enabled": True, "path": "/vault/snapshots"}},
    },
}
#: A variable such as VRSA_SNAPSHOTS_RETAIN replaces the setting of that path.
_OVERRIDE = "VRSA_"


def convert_agent_chart(conversion: Conversion, values: Settings, name: str) -> None:
    """Convert what the chart gives to the agent: `config` over its defaults, and the pod's variables."""
    pod = values.section("deployment").section("spec")
    variables = {each.text("name"): each for each in pod.sections("extraEnv")}
    config = _merged(_DEFAULTS, values.section("config").content)
    for variable, each in variables.items():
        if variable.startswith((f"{_OVERRIDE}VAULT_", f"{_OVERRIDE}SNAPSHOTS_")):
            path = variable.removeprefix(_OVERRIDE).lower().split("_")
            value: Any = each.text("value") or f"env://{variable}"
            config = _merged(config, reduce(lambda inner, part: {part: inner}, reversed(path), value))
    storages = _section(_section(config, "snapshots"), "storages")
    volume = _take_local(conversion, storages, values.place("config.snapshots.storages.local"))
    for kind, settings in VARIABLES.items():
        if storages.get(kind):
            known = {setting: f"env://{each}" for setting, each in settings.items() if each in variables}
            storages[kind] = _merged(known, _section(storages, kind))
    texts = {
        f"env://{variable}": each.text("value") for variable, each in variables.items() if "value" in each
    }
    if "env://VAULT_ADDR" in texts:
        config = _merged({"vault": {"url": texts["env://VAULT_ADDR"]}}, config)
    conversion.shell = ()  # it says nothing about a Kubernetes cluster
    settings_of_agent = Settings(_resolved(config, texts), values.place("config"))
    convert_snapshot_agent(conversion, settings_of_agent, name, values.section("global").text("namespace"))
    backup = conversion.documents[0]["spec"]["backup"]
    for number, each in enumerate((backup, *backup.get("secondaryTargets", ())), -1):
        if volume and each["target"]["provider"] == "file":
            field = TARGET if each is backup else f"spec.backup.secondaryTargets[{number}].target"
            conversion.note(volume, f"{field}.path", 0)
    if "auth" in backup:
        conversion.note_service_account(values)
    for secret in conversion.secrets.values():
        secret.update({key: _in_the_pod(value, variables) for key, value in secret.items()})
    why = "these variables may have overridden any setting, including where backups are stored"
    conversion.drop(pod, "extraEnvFrom", why=why)
    conversion.drop(pod, "extraVolumes", "initContainer", "resources", why=OF_THE_POD)


def _merged(defaults: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """The given values over the defaults, as Helm merges them: null removes one. Case does not count."""
    merged = dict(defaults)
    for name, value in given.items():
        own = next((each for each in merged if str(each).lower() == str(name).lower()), name)
        if value is None:
            merged.pop(own, None)
        else:
            merged[own] = _merged(_section(merged, own), value) if isinstance(value, Mapping) else value
    return merged


def _section(content: dict[str, Any], name: str) -> dict[str, Any]:
    """A section that may be changed: a copy takes its place. Empty if there is none."""
    if not isinstance(content.get(name), Mapping):
        return {}
    content[name] = section = dict(content[name])
    return section


def _take_local(conversion: Conversion, storages: dict[str, Any], place: str) -> str:
    """Leave of the chart's `local` what the agent gets. Returns the note for its path, if it stays."""
    local = _section(storages, "local")
    storages.pop("local", None)
    if str(local.get("enabled")).lower() != "true":
        return ""
    if storages and set(_section(local, "volume")) <= {"emptyDir"}:
        conversion.note(f"{place}: not carried over: its emptyDir lasted only as long as the agent's pod")
        return ""
    storages["local"] = {"path": local.get("path")}
    return (
        f"{place}.volume: not carried over: mount a persistent volume with jobTemplate.volumes and "
        "volumeMounts"
    )


def _resolved(value: Any, texts: Mapping[str, str]) -> Any:
    """The value, with the text of each variable that the values have."""
    if isinstance(value, Mapping):
        return {name: _resolved(inner, texts) for name, inner in value.items()}
    return texts.get(value, value) if isinstance(value, str) else value


def _in_the_pod(value: SecretValue, variables: Mapping[str, Settings]) -> SecretValue:
    """Variables and files were the pod's. Those of this machine may belong to something else."""
    if value.file:
        return SecretValue(source=f"the file {value.file} in the agent's pod")
    if not value.variable:
        return value
    key = variables.get(value.variable, Settings({})).section("valueFrom").section("secretKeyRef")
    if "name" in key:
        return SecretValue(source=f"the key {key.text('key')} of the Secret {key.text('name')}")
    return SecretValue(source=f"the variable {value.variable} of the agent's pod")
