"""Converts the configuration of vault-raft-snapshot-agent (Argelbargel): `snapshots.yaml` or Helm values.

In the chart's values, `config` holds the agent's file. Sources: the agent's README and its example with all
options, version 0.11; the chart's values and templates of June 2025.
"""

from collections.abc import Callable, Mapping
from typing import Any

from bao_backup.core.convert.agent_cleanup import note_cleanup
from bao_backup.core.convert.conversion import (
    ALWAYS_VERIFIED_REASON,
    AUTH_FIELD,
    FIXED_NAMES_REASON,
    POD_SETTING_REASON,
    TARGET_FIELD,
    TIMEOUT_REASON,
    Conversion,
    SecretValue,
    interval_schedule,
    own_role,
    parse_secret_value,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.targets import (
    TargetNames,
    bucket_target,
    folder_target,
    merge_storages,
    placeholder_target,
    read_required,
)
from bao_backup.core.server.auth_methods import AuthMethod, CredentialKind
from bao_backup.core.storage.providers import Provider

_DEFAULT_INTERVAL_SECONDS = 3600
_DEFAULT_ADDRESS = "https://127.0.0.1:8200"
#: The agent uses the first of these that is configured.
_AUTH_METHODS = ("approle", "aws", "azure", "gcp", "kubernetes", "ldap", "token", "userpass")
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
_FALLBACK_VARIABLES = {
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
_LOCATION_FIELDS = {"endpoint": "endpoint", "region": "region", "accountName": "azure.storageAccount"}

#: The chart's defaults, without the address: that is the agent's own pod.
_CHART_DEFAULTS = {
    "vault": {"auth": {"kubernetes": {"role": "vault-raft-snapshot-agent"}}},
    "snapshots": {
        "frequency": "1h",
        "retain": 72,
        "storages": {"local": {"enabled": True, "path": "/vault/snapshots"}},
    },
}
#: A variable such as VRSA_SNAPSHOTS_RETAIN replaces the setting of that path.
_OVERRIDE_PREFIX = "VRSA_"


def convert_snapshot_agent(
    conversion: Conversion, settings: Settings, name: str, namespace: str = ""
) -> None:
    """Convert a vault-raft-snapshot-agent configuration, and add the result to `conversion`.

    `name` is the cluster's name. Each configured storage is first converted into its own document. These are
    then merged into one document, with a primary target and secondary targets.
    """
    vault = settings.section("vault")
    snapshots = settings.section("snapshots")
    servers = _convert_addresses(conversion, vault)
    login = _convert_login(conversion, vault.section("auth"), f"{name}-login")
    storages = snapshots.section("storages")
    kinds = [kind for kind in _TARGET_BUILDERS if kind in storages]
    conversion.drop(storages, "swift", why="OpenStack Swift is not supported")
    conversion.drop(snapshots, "namePrefix", "nameSuffix", "timestampFormat", why=FIXED_NAMES_REASON)
    conversion.drop(snapshots, "timeout", why=TIMEOUT_REASON)
    default_interval = snapshots.seconds("frequency", _DEFAULT_INTERVAL_SECONDS)
    retain = snapshots.count("retain", 0)
    intervals = {}
    for kind in kinds or [""]:
        storage = storages.section(kind)
        intervals[kind] = storage.seconds("frequency", default_interval)
        document_name = name if len(kinds) <= 1 else f"{name}-{kind}"
        if kind:
            target = _TARGET_BUILDERS[kind](conversion, storage, f"{document_name}-store")
        else:
            target = placeholder_target(
                conversion, "the configuration names no storage that bao-backup supports"
            )
        _note_variables(conversion, storage, kind)
        conversion.drop(storage, "namePrefix", "nameSuffix", "timestampFormat", why=FIXED_NAMES_REASON)
        conversion.drop(storage, "timeout", why=TIMEOUT_REASON)
        conversion.add_document(
            document_name,
            servers,
            login,
            target,
            schedule=interval_schedule(intervals[kind]),
            retention={"maxCount": storage.count("retain", retain)},
            namespace=namespace,
        )
    merge_storages(conversion, name, intervals)
    note_cleanup(conversion, snapshots)
    conversion.drop_unread(settings)


def _note_variables(conversion: Conversion, storage: Settings, kind: str) -> None:
    """Add a note for each unset endpoint, region or account name of a storage of this `kind`.

    The agent reads these settings from environment variables if they are unset, so its backups may go
    elsewhere than the configuration suggests.
    """
    for setting, variable in _FALLBACK_VARIABLES.get(kind, {}).items():
        if setting in _LOCATION_FIELDS and setting not in storage:
            field = f"{TARGET_FIELD}.{_LOCATION_FIELDS[setting]}"
            why = f"not set, so the agent read {variable}; if that was set, add {field}"
            conversion.note(f"{storage.full_path(setting)}: {why}", field)


def _convert_addresses(conversion: Conversion, vault: Settings) -> tuple[str, ...]:
    nodes = vault.section("nodes")
    nodes.ignore("autoDetectLeader")  # every run finds the leader
    url = vault.texts("url")
    urls = nodes.texts("urls")
    if vault.flag("insecure"):
        conversion.note(
            f"{vault.full_path('insecure')}: not carried over: {ALWAYS_VERIFIED_REASON}", "spec.connection"
        )
    conversion.drop(vault, "timeout", why=TIMEOUT_REASON)
    return conversion.choose_addresses(urls or url, _DEFAULT_ADDRESS)


def _convert_login(conversion: Conversion, auth: Settings, secret_name: str) -> dict[str, Any]:
    """Convert the login that the agent uses into fields of `spec.backup`."""
    methods = [method for method in _AUTH_METHODS if method in auth]
    for unused_method in methods[1:]:
        auth.ignore(unused_method)
        conversion.note(
            f"{auth.full_path(unused_method)}: not carried over: the agent uses only {methods[0]}", AUTH_FIELD
        )
    if not methods:
        conversion.note(
            f"vault.auth: there is no login; store a token in the Secret {secret_name}",
            "spec.backup.tokenSecretRef",
        )
        return {"tokenSecretRef": conversion.add_secret(secret_name, {"token": SecretValue()})}
    method = AuthMethod(methods[0])
    if method is AuthMethod.TOKEN:
        values = {"token": parse_secret_value(auth.text("token"))}
        return {"tokenSecretRef": conversion.add_secret(secret_name, values)}
    method_settings = auth.section(method)
    if method is AuthMethod.KUBERNETES:
        return _convert_kubernetes_login(conversion, method_settings)
    if method.facts.credential_kind is CredentialKind.CLOUD:
        return _convert_cloud_login(conversion, method_settings, method)
    return _convert_secret_login(conversion, method_settings, method, secret_name)


def _convert_secret_login(
    conversion: Conversion, settings: Settings, method: AuthMethod, secret_name: str
) -> dict[str, Any]:
    """Convert an AppRole, userpass or LDAP login, putting its credentials in the Secret `secret_name`."""
    names = {"role_id": "role", "secret_id": "secret"}
    if method in (AuthMethod.USERPASS, AuthMethod.LDAP):
        names = {"username": "username", "password": "password"}
    values = {key: parse_secret_value(settings.text(setting)) for key, setting in names.items()}
    return _build_auth(settings, method, {"secretRef": conversion.add_secret(secret_name, values)})


def _convert_kubernetes_login(conversion: Conversion, settings: Settings) -> dict[str, Any]:
    fields: dict[str, Any] = {"role": read_required(conversion, settings, "role", f"{AUTH_FIELD}.role")}
    token = settings.text("jwtToken", _POD_TOKEN)
    file = parse_secret_value(token).file
    if token != _POD_TOKEN and file.startswith("/"):
        fields["file"] = file
    elif token != _POD_TOKEN:
        path = settings.full_path("jwtToken")
        conversion.note(
            f"{path}: not carried over: set spec.backup.auth.file to the path of a file with the token",
            AUTH_FIELD,
        )
    return _build_auth(settings, AuthMethod.KUBERNETES, fields)


def _convert_cloud_login(conversion: Conversion, settings: Settings, method: AuthMethod) -> dict[str, Any]:
    fields = {"role": conversion.read_literal(settings, "role", f"{AUTH_FIELD}.role", required=True)}
    match method:
        case AuthMethod.AWS:
            fields["audience"] = settings.text("iamServerIdHeader")
            fields["region"] = conversion.read_literal(settings, "region", "spec.backup.auth.region")
            settings.ignore("ec2SignatureType")
            conversion.drop(settings, "ec2Nonce", why="the login uses IAM: create a role with auth_type=iam")
        case AuthMethod.AZURE:
            fields["audience"] = settings.text("resource", _AZURE_RESOURCE)
        case _:
            why = "the login uses the identity of the run's pod or machine"
            conversion.drop(settings, "serviceAccountEmail", why=why)
    return _build_auth(settings, method, {name: value for name, value in fields.items() if value})


def _build_auth(settings: Settings, method: AuthMethod, fields: dict[str, Any]) -> dict[str, Any]:
    mount = settings.text("path")
    mount_field = {"mountPath": mount} if mount else {}
    return {"auth": {"method": method.value, **mount_field, **fields}}


def _aws_target(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    return bucket_target(conversion, settings, _AWS, secret_name)


def _compatible_s3_target(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    target = bucket_target(conversion, settings, _OTHER_S3, secret_name)
    if "endpoint" not in target:
        target["endpoint"] = read_required(conversion, settings, "endpoint", f"{TARGET_FIELD}.endpoint")
    target["usePathStyle"] = True  # the agent's library does so with all endpoints but Amazon's
    if settings.flag("skipSSLVerify"):
        target["insecureSkipVerify"] = True
        path = settings.full_path("skipSSLVerify")
        conversion.note(
            f"{path}: carried over; it is safer to add the store's CA to the Secret {secret_name} as caCert",
            TARGET_FIELD,
        )
    if "credentialsSecretRef" not in target:
        variables = {
            "accessKeyId": SecretValue(variable="S3_ACCESS_KEY_ID"),
            "secretAccessKey": SecretValue(variable="S3_SECRET_ACCESS_KEY"),
        }
        target["credentialsSecretRef"] = conversion.add_secret(secret_name, variables)
    return target


def _azure_target(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    target = bucket_target(conversion, settings, _AZURE, secret_name)
    account = target.get("azure", {}).get("storageAccount")
    domain = settings.text("cloudDomain")
    if domain not in ("", _AZURE_DOMAIN):
        why = f"{settings.full_path('cloudDomain')}: the URL is https://ACCOUNT.{domain}"
        target["endpoint"] = (
            f"https://{account}.{domain}" if account else conversion.fill_in(why, f"{TARGET_FIELD}.endpoint")
        )
    return target


def _gcp_target(conversion: Conversion, settings: Settings, secret_name: str) -> dict[str, Any]:
    return bucket_target(conversion, settings, _GOOGLE, secret_name)


def _local_target(conversion: Conversion, settings: Settings, _: str) -> dict[str, Any]:
    return folder_target(conversion, settings, "path")


_TARGET_BUILDERS: dict[str, Callable[[Conversion, Settings, str], dict[str, Any]]] = {
    "aws": _aws_target,
    "azure": _azure_target,
    "gcp": _gcp_target,
    "local": _local_target,
    "s3": _compatible_s3_target,
}


def convert_agent_chart(conversion: Conversion, values: Settings, name: str) -> None:
    """Convert the Helm values of vault-raft-snapshot-agent, and add the result to `conversion`.

    First the agent's effective configuration is rebuilt from the chart's defaults, `config` and the pod's
    environment variables. `convert_snapshot_agent` converts that. Finally, notes are added for what belonged
    to the agent's pod: its volumes, ServiceAccount and secret sources.
    """
    conversion.is_for_kubernetes = True
    pod = values.section("deployment").section("spec")
    variables = {entry.text("name"): entry for entry in pod.sections("extraEnv")}
    config = _merge_values(_CHART_DEFAULTS, values.section("config").content)
    config = _apply_overrides(config, variables)
    storages = _mutable_section(_mutable_section(config, "snapshots"), "storages")
    volume_note = _normalize_local_storage(
        conversion, storages, values.full_path("config.snapshots.storages.local")
    )
    for kind, settings in _FALLBACK_VARIABLES.items():
        if storages.get(kind):
            references = {
                setting: f"env://{variable}"
                for setting, variable in settings.items()
                if variable in variables
            }
            storages[kind] = _merge_values(references, _mutable_section(storages, kind))
    env_values = {
        f"env://{variable}": entry.text("value") for variable, entry in variables.items() if "value" in entry
    }
    if "env://VAULT_ADDR" in env_values:
        config = _merge_values({"vault": {"url": env_values["env://VAULT_ADDR"]}}, config)
    conversion.shell_addresses = ()  # the shell's address is unrelated to the Kubernetes cluster
    config = _with_own_role(_resolve_env_references(config, env_values))
    agent_settings = Settings(config, values.full_path("config"))
    convert_snapshot_agent(conversion, agent_settings, name, values.section("global").text("namespace"))
    backup = conversion.documents[0]["spec"]["backup"]
    targets = {TARGET_FIELD: backup["target"]}
    for index, secondary in enumerate(backup.get("secondaryTargets", ())):
        targets[f"spec.backup.secondaryTargets[{index}].target"] = secondary["target"]
    for field, target in targets.items():
        if volume_note and target["provider"] == "file":
            conversion.note(volume_note, f"{field}.path", 0)
    if "auth" in backup:
        conversion.note_service_account(values, backup["auth"])
    for secret in conversion.secrets.values():
        secret.update({key: _describe_pod_source(value, variables) for key, value in secret.items()})
    why = "these variables may have overridden any setting, including where backups are stored"
    conversion.drop(pod, "extraEnvFrom", why=why)
    conversion.drop(pod, "extraVolumes", "initContainer", "resources", why=POD_SETTING_REASON)


def _with_own_role(config: dict[str, Any]) -> dict[str, Any]:
    """Replace the Kubernetes role, which is bound to the agent's ServiceAccount."""
    login = Settings(config).section("vault").section("auth").section("kubernetes")
    if not login.content:
        return config
    return _merge_values(config, {"vault": {"auth": {"kubernetes": {"role": own_role(login.text("role"))}}}})


def _apply_overrides(config: dict[str, Any], variables: Mapping[str, Settings]) -> dict[str, Any]:
    """Return the configuration with the pod's VRSA_* variables merged over it.

    For example, VRSA_SNAPSHOTS_RETAIN overrides `snapshots.retain`.
    """
    for variable, entry in variables.items():
        if variable.startswith((f"{_OVERRIDE_PREFIX}VAULT_", f"{_OVERRIDE_PREFIX}SNAPSHOTS_")):
            path = variable.removeprefix(_OVERRIDE_PREFIX).lower().split("_")
            override: Any = entry.text("value") or f"env://{variable}"
            for name in reversed(path):
                override = {name: override}
            config = _merge_values(config, override)
    return config


def _merge_values(defaults: Mapping[str, Any], overrides: Mapping[str, Any]) -> dict[str, Any]:
    """Merge values over defaults as Helm does, where null removes a key. Keys are case-insensitive."""
    merged = dict(defaults)
    for name, value in overrides.items():
        key = next((existing for existing in merged if str(existing).lower() == str(name).lower()), name)
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = (
                _merge_values(_mutable_section(merged, key), value) if isinstance(value, Mapping) else value
            )
    return merged


def _mutable_section(content: dict[str, Any], name: str) -> dict[str, Any]:
    """Replace a section with a mutable copy, and return the copy. Return {} if there is no such section."""
    if not isinstance(content.get(name), Mapping):
        return {}
    content[name] = section = dict(content[name])
    return section


def _normalize_local_storage(conversion: Conversion, storages: dict[str, Any], setting_path: str) -> str:
    """Rewrite the chart's `local` entry of `storages` in place, keeping only its path.

    The entry is removed if it is disabled, or if it is only an emptyDir and there are other storages.
    `setting_path` names the entry in notes.

    Returns a note that asks the user to mount a persistent volume, or "" if the entry was removed.
    """
    local = _mutable_section(storages, "local")
    storages.pop("local", None)
    if str(local.get("enabled")).lower() != "true":
        return ""
    if storages and set(_mutable_section(local, "volume")) <= {"emptyDir"}:
        conversion.note(
            f"{setting_path}: not carried over: its emptyDir lasted only as long as the agent's pod"
        )
        return ""
    storages["local"] = {"path": local.get("path")}
    return (
        f"{setting_path}.volume: not carried over: mount a persistent volume with jobTemplate.volumes and "
        "volumeMounts"
    )


def _resolve_env_references(value: Any, env_values: Mapping[str, str]) -> Any:
    """Recursively replace each "env://NAME" reference that has an entry in `env_values`."""
    if isinstance(value, Mapping):
        return {name: _resolve_env_references(inner, env_values) for name, inner in value.items()}
    return env_values.get(value, value) if isinstance(value, str) else value


def _describe_pod_source(value: SecretValue, variables: Mapping[str, Settings]) -> SecretValue:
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
