"""Converts the configuration of vault-raft-snapshot-agent (Argelbargel): `snapshots.yaml` or Helm values.

In the chart's values, `config` holds the agent's file. Sources: the agent's README and its example with all
options, version 0.11; the chart's values and templates of June 2025.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from bao_backup.core.convert.conversion import (
    AUTH,
    NAMES,
    NO_TIMEOUT,
    OF_THE_POD,
    TARGET,
    VERIFIED,
    Conversion,
    SecretValue,
    every,
    secret_value,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.targets import (
    TargetNames,
    bucket_target,
    folder_target,
    join_storages,
    required,
    unknown_target,
)
from bao_backup.core.server.auth_methods import AuthMethod, Proof
from bao_backup.core.storage.providers import Provider

_HOUR = 3600
_ADDRESS = "https://127.0.0.1:8200"
#: The agent uses the first of these that is configured.
_METHODS = ("approle", "aws", "azure", "gcp", "kubernetes", "ldap", "token", "userpass")
#: The resource for which the agent's library requests a token by default.
_AZURE_RESOURCE = "https://management.azure.com/"
_POD_TOKEN = "file:///var/run/secrets/kubernetes.io/serviceaccount/token"  # noqa: S105 - a path

_AWS = TargetNames(
    Provider.S3,
    {"bucket": "bucket", "region": "region", "endpoint": "endpoint", "pathPrefix": "keyPrefix"},
    {"accessKeyId": "accessKeyId", "secretAccessKey": "accessKey", "sessionToken": "sessionToken"},
    {"usePathStyle": ("forcePathStyle", True), "s3.sse": ("useServerSideEncryption", "AES256")},
)
_OTHER_S3 = TargetNames(
    Provider.S3,
    {"bucket": "bucket", "region": "region", "endpoint": "endpoint"},
    _AWS.credentials,
    no_tls="insecure",
)
_AZURE = TargetNames(
    Provider.AZURE,
    {"bucket": "container", "azure.storageAccount": "accountName"},
    {"accountKey": "accountKey"},
)
_GOOGLE = TargetNames(Provider.GCS, {"bucket": "bucket"})
#: The domain of accounts that need no endpoint.
_AZURE_DOMAIN = "blob.core.windows.net"
#: Storage -> setting -> the variable that the agent reads where the setting is missing.
VARIABLES = {
    "aws": {
        "endpoint": "AWS_ENDPOINT_URL",
        "region": "AWS_DEFAULT_REGION",
        "accessKeyId": "AWS_ACCESS_KEY_ID",
        "accessKey": "AWS_SECRET_ACCESS_KEY",
        "sessionToken": "AWS_SESSION_TOKEN",
    },
    "azure": {"accountName": "AZURE_STORAGE_ACCOUNT", "accountKey": "AZURE_STORAGE_KEY"},
    "s3": {
        "accessKeyId": "S3_ACCESS_KEY_ID",
        "accessKey": "S3_SECRET_ACCESS_KEY",
        "sessionToken": "S3_SESSION_TOKEN",
    },
}
#: Those of the settings above that determine where backups go -> their field in the target.
_FIELDS = {"endpoint": "endpoint", "region": "region", "accountName": "azure.storageAccount"}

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


def convert_snapshot_agent(
    conversion: Conversion, settings: Settings, name: str, namespace: str = ""
) -> None:
    """Convert the configuration. Further storages become secondary targets."""
    vault = settings.section("vault")
    snapshots = settings.section("snapshots")
    servers = _addresses(conversion, vault)
    login = _login(conversion, vault.section("auth"), f"{name}-login")
    storages = snapshots.section("storages")
    kinds = [kind for kind in _TARGETS if kind in storages]
    conversion.drop(storages, "swift", why="OpenStack Swift is not supported")
    conversion.drop(snapshots, "namePrefix", "nameSuffix", "timestampFormat", why=NAMES)
    conversion.drop(snapshots, "timeout", why=NO_TIMEOUT)
    default_interval = snapshots.seconds("frequency", _HOUR)
    retain = snapshots.count("retain", 0)
    intervals = {}
    for kind in kinds or [""]:
        storage = storages.section(kind)
        intervals[kind] = storage.seconds("frequency", default_interval)
        document_name = name if len(kinds) <= 1 else f"{name}-{kind}"
        if kind:
            target = _TARGETS[kind](conversion, storage, f"{document_name}-store")
        else:
            target = unknown_target(conversion, "the configuration names no storage that bao-backup supports")
        _note_variables(conversion, storage, kind)
        conversion.drop(storage, "namePrefix", "nameSuffix", "timestampFormat", why=NAMES)
        conversion.drop(storage, "timeout", why=NO_TIMEOUT)
        conversion.add(
            document_name,
            servers,
            login,
            target,
            schedule=every(intervals[kind]),
            retention={"maxCount": storage.count("retain", retain)},
            namespace=namespace,
        )
    join_storages(conversion, name, intervals)
    conversion.drop_unread(settings)


def _note_variables(conversion: Conversion, storage: Settings, kind: str) -> None:
    """Add a note for each environment variable that may have determined where backups go."""
    for setting, variable in VARIABLES.get(kind, {}).items():
        if setting in _FIELDS and setting not in storage:
            field = f"{TARGET}.{_FIELDS[setting]}"
            why = f"not set, so the agent read {variable}; if that was set, add {field}"
            conversion.note(f"{storage.place(setting)}: {why}", field)


def _addresses(conversion: Conversion, vault: Settings) -> tuple[str, ...]:
    nodes = vault.section("nodes")
    nodes.ignore("autoDetectLeader")  # every run finds the leader
    url = vault.texts("url")
    urls = nodes.texts("urls")
    if vault.flag("insecure"):
        conversion.note(f"{vault.place('insecure')}: not carried over: {VERIFIED}", "spec.connection")
    conversion.drop(vault, "timeout", why=NO_TIMEOUT)
    return conversion.servers(urls or url, _ADDRESS)


def _login(conversion: Conversion, auth: Settings, secret: str) -> dict[str, Any]:
    """Convert the login that the agent uses into fields of `spec.backup`."""
    methods = [method for method in _METHODS if method in auth]
    for unused_method in methods[1:]:
        auth.ignore(unused_method)
        conversion.note(
            f"{auth.place(unused_method)}: not carried over: the agent uses only {methods[0]}", AUTH
        )
    if not methods:
        conversion.note(
            f"vault.auth: there is no login; store a token in the Secret {secret}",
            "spec.backup.tokenSecretRef",
        )
        return {"tokenSecretRef": conversion.secret(secret, {"token": SecretValue()})}
    method = AuthMethod(methods[0])
    if method is AuthMethod.TOKEN:
        values = {"token": secret_value(auth.text("token"))}
        return {"tokenSecretRef": conversion.secret(secret, values)}
    method_settings = auth.section(method)
    if method is AuthMethod.KUBERNETES:
        return _by_pod(conversion, method_settings)
    if method.facts.proof is Proof.CLOUD:
        return _by_cloud(conversion, method_settings, method)
    return _by_secret(conversion, method_settings, method, secret)


def _by_secret(conversion: Conversion, own: Settings, method: AuthMethod, secret: str) -> dict[str, Any]:
    names = {"role_id": "role", "secret_id": "secret"}
    if method in (AuthMethod.USERPASS, AuthMethod.LDAP):
        names = {"username": "username", "password": "password"}
    values = {key: secret_value(own.text(setting)) for key, setting in names.items()}
    return _auth(own, method, {"secretRef": conversion.secret(secret, values)})


def _by_pod(conversion: Conversion, own: Settings) -> dict[str, Any]:
    fields: dict[str, Any] = {"role": required(conversion, own, "role", f"{AUTH}.role")}
    token = own.text("jwtToken", _POD_TOKEN)
    file = secret_value(token).file
    if token != _POD_TOKEN and file.startswith("/"):
        fields["file"] = file
    elif token != _POD_TOKEN:
        path = own.place("jwtToken")
        conversion.note(
            f"{path}: not carried over: set spec.backup.auth.file to the path of a file with the token",
            AUTH,
        )
    return _auth(own, AuthMethod.KUBERNETES, fields)


def _by_cloud(conversion: Conversion, own: Settings, method: AuthMethod) -> dict[str, Any]:
    fields = {"role": conversion.plain(own, "role", f"{AUTH}.role", needed=True)}
    match method:
        case AuthMethod.AWS:
            fields["audience"] = own.text("iamServerIdHeader")
            fields["region"] = conversion.plain(own, "region", "spec.backup.auth.region")
            own.ignore("ec2SignatureType")
            conversion.drop(own, "ec2Nonce", why="the login uses IAM: create a role with auth_type=iam")
        case AuthMethod.AZURE:
            fields["audience"] = own.text("resource", _AZURE_RESOURCE)
        case _:
            why = "the login uses the identity of the run's pod or machine"
            conversion.drop(own, "serviceAccountEmail", why=why)
    return _auth(own, method, {name: value for name, value in fields.items() if value})


def _auth(own: Settings, method: AuthMethod, fields: dict[str, Any]) -> dict[str, Any]:
    mount = own.text("path")
    mount_field = {"mountPath": mount} if mount else {}
    return {"auth": {"method": method.value, **mount_field, **fields}}


def _aws(conversion: Conversion, settings: Settings, secret: str) -> dict[str, Any]:
    return bucket_target(conversion, settings, _AWS, secret)


def _other_s3(conversion: Conversion, settings: Settings, secret: str) -> dict[str, Any]:
    target = bucket_target(conversion, settings, _OTHER_S3, secret)
    if "endpoint" not in target:
        target["endpoint"] = required(conversion, settings, "endpoint", f"{TARGET}.endpoint")
    target["usePathStyle"] = True  # the agent's library does so with all endpoints but Amazon's
    if settings.flag("skipSSLVerify"):
        target["insecureSkipVerify"] = True
        path = settings.place("skipSSLVerify")
        conversion.note(
            f"{path}: carried over; it is safer to add the store's CA to the Secret {secret} as caCert",
            TARGET,
        )
    if "credentialsSecretRef" not in target:
        variables = {
            "accessKeyId": SecretValue(variable="S3_ACCESS_KEY_ID"),
            "secretAccessKey": SecretValue(variable="S3_SECRET_ACCESS_KEY"),
        }
        target["credentialsSecretRef"] = conversion.secret(secret, variables)
    return target


def _azure(conversion: Conversion, settings: Settings, secret: str) -> dict[str, Any]:
    target = bucket_target(conversion, settings, _AZURE, secret)
    account = target.get("azure", {}).get("storageAccount")
    domain = settings.text("cloudDomain")
    if domain not in ("", _AZURE_DOMAIN):
        why = f"{settings.place('cloudDomain')}: the URL is https://ACCOUNT.{domain}"
        target["endpoint"] = (
            f"https://{account}.{domain}" if account else conversion.fill_in(why, f"{TARGET}.endpoint")
        )
    return target


def _gcp(conversion: Conversion, settings: Settings, secret: str) -> dict[str, Any]:
    return bucket_target(conversion, settings, _GOOGLE, secret)


def _local(conversion: Conversion, settings: Settings, _: str) -> dict[str, Any]:
    return folder_target(conversion, settings, "path")


_TARGETS: dict[str, Callable[[Conversion, Settings, str], dict[str, Any]]] = {
    "aws": _aws,
    "azure": _azure,
    "gcp": _gcp,
    "local": _local,
    "s3": _other_s3,
}


def convert_agent_chart(conversion: Conversion, values: Settings, name: str) -> None:
    """Convert the chart's values: `config` merged over its defaults, plus the pod's environment."""
    pod = values.section("deployment").section("spec")
    variables = {entry.text("name"): entry for entry in pod.sections("extraEnv")}
    config = _merged(_DEFAULTS, values.section("config").content)
    config = _apply_overrides(config, variables)
    storages = _section(_section(config, "snapshots"), "storages")
    volume_note = _take_local(conversion, storages, values.place("config.snapshots.storages.local"))
    for kind, settings in VARIABLES.items():
        if storages.get(kind):
            references = {
                setting: f"env://{variable}"
                for setting, variable in settings.items()
                if variable in variables
            }
            storages[kind] = _merged(references, _section(storages, kind))
    env_values = {
        f"env://{variable}": entry.text("value") for variable, entry in variables.items() if "value" in entry
    }
    if "env://VAULT_ADDR" in env_values:
        config = _merged({"vault": {"url": env_values["env://VAULT_ADDR"]}}, config)
    conversion.shell = ()  # the shell's address is unrelated to the Kubernetes cluster
    agent_settings = Settings(_resolved(config, env_values), values.place("config"))
    convert_snapshot_agent(conversion, agent_settings, name, values.section("global").text("namespace"))
    backup = conversion.documents[0]["spec"]["backup"]
    targets = {TARGET: backup["target"]}
    for index, secondary in enumerate(backup.get("secondaryTargets", ())):
        targets[f"spec.backup.secondaryTargets[{index}].target"] = secondary["target"]
    for field, target in targets.items():
        if volume_note and target["provider"] == "file":
            conversion.note(volume_note, f"{field}.path", 0)
    if "auth" in backup:
        conversion.note_service_account(values)
    for secret in conversion.secrets.values():
        secret.update({key: _in_the_pod(value, variables) for key, value in secret.items()})
    why = "these variables may have overridden any setting, including where backups are stored"
    conversion.drop(pod, "extraEnvFrom", why=why)
    conversion.drop(pod, "extraVolumes", "initContainer", "resources", why=OF_THE_POD)


def _apply_overrides(config: dict[str, Any], variables: Mapping[str, Settings]) -> dict[str, Any]:
    """Return the configuration with the pod's VRSA_* variables merged over it."""
    for variable, entry in variables.items():
        if variable.startswith((f"{_OVERRIDE}VAULT_", f"{_OVERRIDE}SNAPSHOTS_")):
            path = variable.removeprefix(_OVERRIDE).lower().split("_")
            override: Any = entry.text("value") or f"env://{variable}"
            for name in reversed(path):
                override = {name: override}
            config = _merged(config, override)
    return config


def _merged(defaults: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Merge values over defaults as Helm does, where null removes a key. Keys are case-insensitive."""
    merged = dict(defaults)
    for name, value in given.items():
        key = next((existing for existing in merged if str(existing).lower() == str(name).lower()), name)
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = _merged(_section(merged, key), value) if isinstance(value, Mapping) else value
    return merged


def _section(content: dict[str, Any], name: str) -> dict[str, Any]:
    """Replace a section with a mutable copy, and return the copy. Return {} if there is no such section."""
    if not isinstance(content.get(name), Mapping):
        return {}
    content[name] = section = dict(content[name])
    return section


def _take_local(conversion: Conversion, storages: dict[str, Any], place: str) -> str:
    """Reduce the chart's `local` storage to its path, or remove it if it is not carried over.

    Returns the note about its volume, or "" if it was removed.
    """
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
    """Recursively replace each "env://NAME" reference that has an entry in `env_values`."""
    if isinstance(value, Mapping):
        return {name: _resolved(inner, texts) for name, inner in value.items()}
    return texts.get(value, value) if isinstance(value, str) else value


def _in_the_pod(value: SecretValue, variables: Mapping[str, Settings]) -> SecretValue:
    """Replace a file or variable reference with a description of its source in the agent's pod.

    A file or variable of the same name on this machine may be unrelated.
    """
    if value.file:
        return SecretValue(source=f"the file {value.file} in the agent's pod")
    if not value.variable:
        return value
    key = variables.get(value.variable, Settings({})).section("valueFrom").section("secretKeyRef")
    if "name" in key:
        return SecretValue(source=f"the key {key.text('key')} of the Secret {key.text('name')}")
    return SecretValue(source=f"the variable {value.variable} of the agent's pod")
