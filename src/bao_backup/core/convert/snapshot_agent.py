"""The configuration of vault-raft-snapshot-agent (Argelbargel), `snapshots.yaml`.

Source: the agent's README and its example with all options, version 0.11.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from bao_backup.core.convert.conversion import (
    AUTH,
    NAMES,
    NO_TIMEOUT,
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
