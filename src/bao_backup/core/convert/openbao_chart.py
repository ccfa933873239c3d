"""Converts `snapshotAgent` in the official OpenBao chart's values: a CronJob that uploads with s3cmd.

Source: the values and templates of the chart 0.29, and the script of openbao-snapshot-agent.
"""

import re
from typing import Any

from bao_backup.core.convert.conversion import (
    ADDRESSES_FIELD,
    ALWAYS_VERIFIED_REASON,
    AUTH_FIELD,
    POD_SETTING_REASON,
    RETENTION_FIELD,
    SCHEDULE_FIELD,
    TARGET_FIELD,
    Conversion,
    SecretValue,
    own_role,
    separate_target_advice,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.targets import with_scheme

#: A setting in `config` -> the environment variable that the chart derives from it, and its default.
_CONFIG = {
    "s3Host": ("S3_HOST", "s3.eu-east-1.amazonaws.com"),
    "s3Bucket": ("S3_BUCKET", "openbao-snapshots"),
    "s3Uri": ("S3_URI", "s3://openbao-snapshots"),
    "s3ExpireDays": ("S3_EXPIRE_DAYS", "14"),
    "s3cmdExtraFlag": ("S3CMD_EXTRA_FLAG", ""),
    "baoAuthPath": ("BAO_AUTH_PATH", "kubernetes"),
    "baoSecretPath": ("BAO_SECRET_PATH", ""),
}
_CREDENTIAL_VARIABLES = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
_AMAZON_HOST_PATTERN = re.compile(r"(?:https://)?s3(?:[.-]([a-z]{2}(?:-[a-z]+)+-\d))?\.amazonaws\.com")
#: An option of s3cmd, and its value.
_OPTION_PATTERN = re.compile(r"(?<!\S)(--?[a-z][a-z0-9_-]*)(?:(?:=| +(?!-))(\S+))?")
#: Option of s3cmd -> the field of the target.
_OPTION_FIELDS = {"--region": "region", "--bucket-location": "region", "--storage-class": "storageClass"}
_IGNORED_OPTIONS = ("-v", "--verbose", "-q", "--quiet", "-d", "--debug", "--no-progress", "--ssl", "--no-ssl")


class _CronJobSettings:
    """The settings of the agent's CronJob. Extra environment variables override those from `config`."""

    def __init__(self, conversion: Conversion, agent: Settings) -> None:
        self.conversion = conversion
        self.config = agent.section("config")
        self.variables = agent.section("extraEnvironmentVars")
        #: Variable -> where its value is.
        self.from_secrets: dict[str, str] = {}
        for entry in agent.sections("extraSecretEnvironmentVars"):
            variable = entry.text("envName")
            source = f"the key {entry.text('secretKey')} of the Secret {entry.text('secretName')}"
            self.from_secrets[variable] = source

    def text(self, name: str, field: str) -> str:
        """Return the value that the agent uses for the setting `name`, to put in the document field `field`.

        An extra environment variable overrides `config`, which overrides the chart's default. If the value
        comes from a Secret or a template, a note is added and FILL_IN is returned.
        """
        variable, default = _CONFIG[name]
        path = self.config.full_path(name)
        is_set = self.config.is_present(name)
        self.config.ignore(name)
        if variable in self.from_secrets:
            return self.conversion.fill_in(f"{path}: it came from {self.from_secrets.pop(variable)}", field)
        if variable in self.variables:
            return self.conversion.read_literal(self.variables, variable, field, required=True)
        if not is_set and name in ("s3Host", "s3Uri"):
            self.conversion.note(f"{path}: not set, so this is the chart's default, {default}", field)
        return self.conversion.read_literal(self.config, name, field, required=True) if is_set else default


def convert_openbao_chart(conversion: Conversion, values: Settings, name: str) -> None:
    """Convert `snapshotAgent` in the OpenBao chart's values, and add the document to `conversion`.

    `name` is the cluster's name. The chart's other values only provide the server address and the namespace.
    """
    conversion.is_for_kubernetes = True
    agent = values.section("snapshotAgent")
    if not agent.flag("enabled"):
        conversion.note(
            f"{agent.full_path('enabled')}: the agent is disabled in these values, but the document enables "
            "backups"
        )
    job = _CronJobSettings(conversion, agent)
    agent_role = job.variables.text("BAO_ROLE", default=job.config.text("baoRole"))
    login = {"method": "kubernetes", "role": own_role(agent_role)}
    if (mount := job.text("baoAuthPath", f"{AUTH_FIELD}.mountPath").strip("/")) != "kubernetes":
        login["mountPath"] = mount
        why = f"the agent works with either method: if the mount {mount} has the type jwt, set jwt here"
        conversion.note(f"{AUTH_FIELD}.method: {why}", f"{AUTH_FIELD}.method")
    conversion.note_service_account(agent, login)
    target = _convert_target(conversion, job)
    target |= _convert_credentials(conversion, agent, job, f"{name}-store")
    days = job.text("s3ExpireDays", f"{RETENTION_FIELD}.maxAge")
    max_age = f"{days}d" if days.isdecimal() else days
    conversion.add_document(
        name,
        _convert_addresses(conversion, values, job),
        {"auth": login},
        target,
        schedule=conversion.read_literal(agent, "schedule", SCHEDULE_FIELD, required=True) or "*/15 * * * *",
        retention={"maxAge": max_age} if max_age else {},
        namespace=values.section("global").text("namespace"),
    )
    conversion.drop(
        job.config, "baoNamespace", "baoAuthNamespace", why="log in to the root namespace", field=AUTH_FIELD
    )
    conversion.drop(
        job.config, "tokenPath", why="each run gets a token for its ServiceAccount", field=AUTH_FIELD
    )
    conversion.drop(
        job.variables, "BAO_CACERT", "BAO_SKIP_VERIFY", why=ALWAYS_VERIFIED_REASON, field="spec.connection"
    )
    conversion.drop(
        agent, "extraVolumes", "extraVolumeMounts", "resources", "tolerations", why=POD_SETTING_REASON
    )
    conversion.drop(agent, "annotations", "securityContext", why=POD_SETTING_REASON)
    conversion.drop(agent, "image", "restartPolicy", "concurrencyPolicy", why="the manager runs the Jobs")
    for variable, source in job.from_secrets.items():
        conversion.note(f"{variable}: not carried over: the agent took it from {source}")
    conversion.drop_unread(agent)


def _convert_addresses(conversion: Conversion, values: Settings, job: _CronJobSettings) -> tuple[str, ...]:
    """Return the server address that the chart gives its agent, unless --address overrides it.

    BAO_ADDR in the user's shell is ignored, because it is unrelated to the Kubernetes cluster.
    """
    global_values = values.section("global")
    server = values.section("server")
    configured = (
        job.variables.text("BAO_ADDR")
        or global_values.text("externalBaoAddr")
        or global_values.text("externalVaultAddr")
    )
    if configured or conversion.addresses:
        return conversion.choose_addresses((configured,) if configured else ())
    service = server.section("service")
    namespace = global_values.text("namespace")
    host = values.text("fullnameOverride") or values.text("nameOverride", "openbao")
    if server.section("ha").flag("enabled") and service.section("active").flag("enabled", default=True):
        host += "-active"
    scheme = "http" if global_values.flag("tlsDisable", default=True) else "https"
    if not (namespace and "fullnameOverride" in values):
        why = "the Service's name and namespace depend on the Helm release: see kubectl get services -A"
        conversion.note(f"{ADDRESSES_FIELD}: {why}", ADDRESSES_FIELD)
    if namespace:
        host += f".{namespace}.svc"
    return (f"{scheme}://{host}:{service.count('port', 8200)}",)


def _convert_target(conversion: Conversion, job: _CronJobSettings) -> dict[str, Any]:
    """Convert the agent's S3 settings and s3cmd options into a target.

    The bucket's name is in `s3Uri`. `s3Bucket` is s3cmd's --host-bucket, a template for the bucket's host
    name.
    """
    bucket, _, prefix = job.text("s3Uri", f"{TARGET_FIELD}.bucket").removeprefix("s3://").partition("/")
    target: dict[str, Any] = {"provider": "s3", "bucket": bucket}
    if prefix.strip("/"):
        target["pathPrefix"] = prefix.strip("/")
    why = "the agent fails at any folder next to its snapshots, and then expires none of them"
    advice = separate_target_advice(prefix.strip("/"))
    conversion.note(f"{TARGET_FIELD}: {why}; {advice}", f"{TARGET_FIELD}.pathPrefix")
    options = dict(_OPTION_PATTERN.findall(job.text("s3cmdExtraFlag", TARGET_FIELD)))
    host = job.text("s3Host", f"{TARGET_FIELD}.endpoint")
    host_template = job.text("s3Bucket", f"{TARGET_FIELD}.usePathStyle")
    if amazon_match := _AMAZON_HOST_PATTERN.fullmatch(host):
        if amazon_match[1]:
            target["region"] = amazon_match[1]
    else:
        target["endpoint"] = with_scheme(host, no_tls="--no-ssl" in options)
        target["usePathStyle"] = "%(bucket)s" not in host_template
    flags_path = job.config.full_path("s3cmdExtraFlag")
    for option, value in options.items():
        if option in _OPTION_FIELDS:
            target[_OPTION_FIELDS[option]] = value
        elif option == "--server-side-encryption":
            target.setdefault("s3", {"sse": "AES256"})
        elif option == "--server-side-encryption-kms-id":
            target["s3"] = {"sse": "aws:kms", "kmsKeyId": value}
        elif option == "--no-check-certificate":
            target["insecureSkipVerify"] = True
            conversion.note(
                f"{flags_path}: {option} is carried over; it is safer to add the store's CA as caCert",
                TARGET_FIELD,
            )
        elif option not in _IGNORED_OPTIONS:
            conversion.note(f"{flags_path}: {option}: not carried over", TARGET_FIELD)
    return target


def _convert_credentials(
    conversion: Conversion, agent: Settings, job: _CronJobSettings, secret_name: str
) -> dict[str, Any]:
    """Return the target's `credentialsSecretRef` field, or {} if the agent has no credentials.

    If the agent only uses `s3CredentialsSecret`, that Secret is referenced as it is. If keys come from
    environment variables or from OpenBao, they go into the new Secret `secret_name`.
    """
    field = f"{TARGET_FIELD}.credentialsSecretRef"
    existing_secret = agent.text("s3CredentialsSecret")
    values = {
        name: SecretValue(source=job.from_secrets.pop(name))
        for name in _CREDENTIAL_VARIABLES
        if name in job.from_secrets
    }
    values |= {
        name: SecretValue(job.variables.text(name)) for name in _CREDENTIAL_VARIABLES if name in job.variables
    }
    if path := job.text("baoSecretPath", field):
        values = {
            name: SecretValue(source=f"the field {name} of {path} in OpenBao")
            for name in _CREDENTIAL_VARIABLES[:2]
        }
    if values:
        if existing_secret:
            existing_values = {
                name: SecretValue(source=f"the Secret {existing_secret}")
                for name in _CREDENTIAL_VARIABLES[:2]
            }
            values = existing_values | values
        return {"credentialsSecretRef": conversion.add_secret(secret_name, values)}
    if existing_secret:
        why = f"the Secret {existing_secret} is used as it is; it must be in the document's namespace"
        conversion.note(f"{agent.full_path('s3CredentialsSecret')}: {why}", field)
        return {"credentialsSecretRef": {"name": existing_secret}}
    return {}
