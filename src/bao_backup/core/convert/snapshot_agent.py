"""The configuration of vault-raft-snapshot-agent (Argelbargel), `snapshots.yaml`.

Source: the agent's README and its example with all options, version 0.11.

The values of the Helm chart of vault-raft-snapshot-agent (Argelbargel). `config` is the agent's file.

Source: the chart's values and templates of June 2025, and the agent's README on its environment.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import reduce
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
#: The agent uses the first of these that is there.
_METHODS = ("approle", "aws", "azure", "gcp", "kubernetes", "ldap", "token", "userpass")
#: What the agent's library asks for a token for by default.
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
#: Of these settings, those that say where backups go -> their field.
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
    vault, snapshots = settings.section("vault"), settings.section("snapshots")
    servers = _addresses(conversion, vault)
    login = _login(conversion, vault.section("auth"), f"{name}-login")
    storages = snapshots.section("storages")
    found = [each for each in _TARGETS if each in storages]
    conversion.drop(storages, "swift", why="OpenStack Swift is not supported")
    conversion.drop(snapshots, "namePrefix", "nameSuffix", "timestampFormat", why=NAMES)
    conversion.drop(snapshots, "timeout", why=NO_TIMEOUT)
    seconds, retain = snapshots.seconds("frequency", _HOUR), snapshots.count("retain", 0)
    periods = {}
    for kind in found or [""]:
        storage = storages.section(kind)
        periods[kind] = storage.seconds("frequency", seconds)
        own = name if len(found) <= 1 else f"{name}-{kind}"
        if kind:
            target = _TARGETS[kind](conversion, storage, f"{own}-store")
        else:
            target = unknown_target(conversion, "the configuration names no storage that bao-backup supports")
        _note_variables(conversion, storage, kind)
        conversion.drop(storage, "namePrefix", "nameSuffix", "timestampFormat", why=NAMES)
        conversion.drop(storage, "timeout", why=NO_TIMEOUT)
        conversion.add(
            own,
            servers,
            login,
            target,
            schedule=every(periods[kind]),
            retention={"maxCount": storage.count("retain", retain)},
            namespace=namespace,
        )
    join_storages(conversion, name, periods)
    conversion.drop_unread(settings)


def _note_variables(conversion: Conversion, storage: Settings, kind: str) -> None:
    """Name the variables that may have said where backups go."""
    for setting, variable in VARIABLES.get(kind, {}).items():
        if setting in _FIELDS and setting not in storage:
            field = f"{TARGET}.{_FIELDS[setting]}"
            why = f"not set, so the agent read {variable}; if that was set, add {field}"
            conversion.note(f"{storage.place(setting)}: {why}", field)


def _addresses(conversion: Conversion, vault: Settings) -> tuple[str, ...]:
    nodes = vault.section("nodes")
    nodes.ignore("autoDetectLeader")  # every run finds the leader
    url, urls = vault.texts("url"), nodes.texts("urls")
    if vault.flag("insecure"):
        conversion.note(f"{vault.place('insecure')}: not carried over: {VERIFIED}", "spec.connection")
    conversion.drop(vault, "timeout", why=NO_TIMEOUT)
    return conversion.servers(urls or url, _ADDRESS)


def _login(conversion: Conversion, auth: Settings, secret: str) -> dict[str, Any]:
    """The login that the agent uses, as fields of `spec.backup`."""
    given = [method for method in _METHODS if method in auth]
    for other in given[1:]:
        auth.ignore(other)
        conversion.note(f"{auth.place(other)}: not carried over: the agent uses only {given[0]}", AUTH)
    if not given:
        conversion.note(
            f"vault.auth: there is no login; store a token in the Secret {secret}",
            "spec.backup.tokenSecretRef",
        )
        return {"tokenSecretRef": conversion.secret(secret, {"token": SecretValue()})}
    method = AuthMethod(given[0])
    if method is AuthMethod.TOKEN:
        values = {"token": secret_value(auth.text("token"))}
        return {"tokenSecretRef": conversion.secret(secret, values)}
    own = auth.section(method)
    if method is AuthMethod.KUBERNETES:
        return _by_pod(conversion, own)
    if method.facts.proof is Proof.CLOUD:
        return _by_cloud(conversion, own, method)
    return _by_secret(conversion, own, method, secret)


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
        place = own.place("jwtToken")
        conversion.note(
            f"{place}: not carried over: set spec.backup.auth.file to the path of a file with the token",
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
    return {"auth": {"method": method.value, **({"mountPath": mount} if mount else {}), **fields}}


def _aws(conversion: Conversion, settings: Settings, secret: str) -> dict[str, Any]:
    return bucket_target(conversion, settings, _AWS, secret)


def _other_s3(conversion: Conversion, settings: Settings, secret: str) -> dict[str, Any]:
    target = bucket_target(conversion, settings, _OTHER_S3, secret)
    if "endpoint" not in target:
        target["endpoint"] = required(conversion, settings, "endpoint", f"{TARGET}.endpoint")
    target["usePathStyle"] = True  # the agent's library does so with all endpoints but Amazon's
    if settings.flag("skipSSLVerify"):
        target["insecureSkipVerify"] = True
        place = settings.place("skipSSLVerify")
        conversion.note(
            f"{place}: carried over; it is safer to add the store's CA to the Secret {secret} as caCert",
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
    account, domain = target.get("azure", {}).get("storageAccount"), settings.text("cloudDomain")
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
