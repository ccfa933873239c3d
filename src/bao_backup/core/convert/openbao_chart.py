"""`snapshotAgent` in the values of the official OpenBao chart: a CronJob that uploads with s3cmd.

Source: the values and templates of the chart 0.29, and the script of openbao-snapshot-agent.
"""

from __future__ import annotations

import re
from typing import Any

from bao_backup.core.convert.conversion import (
    ADDRESSES,
    AUTH,
    OF_THE_POD,
    RETENTION,
    SCHEDULE,
    TARGET,
    VERIFIED,
    Conversion,
    SecretValue,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.convert.targets import with_scheme

#: Setting in `config` -> the variable that the chart makes of it, and its default.
_CONFIG = {
    "s3Host": ("S3_HOST", "s3.eu-east-1.amazonaws.com"),
    "s3Bucket": ("S3_BUCKET", "openbao-snapshots"),
    "s3Uri": ("S3_URI", "s3://openbao-snapshots"),
    "s3ExpireDays": ("S3_EXPIRE_DAYS", "14"),
    "s3cmdExtraFlag": ("S3CMD_EXTRA_FLAG", ""),
    "baoAuthPath": ("BAO_AUTH_PATH", "kubernetes"),
    "baoRole": ("BAO_ROLE", "snapshot"),
    "baoSecretPath": ("BAO_SECRET_PATH", ""),
}
_CREDENTIALS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
_AMAZON = re.compile(r"(?:https://)?s3(?:[.-]([a-z]{2}(?:-[a-z]+)+-\d))?\.amazonaws\.com")
#: An option of s3cmd, and its value.
_OPTION = re.compile(r"(?<!\S)(--?[a-z][a-z0-9_-]*)(?:(?:=| +(?!-))(\S+))?")
#: Option of s3cmd -> the field of the target.
_FIELDS = {"--region": "region", "--bucket-location": "region", "--storage-class": "storageClass"}
_WITHOUT_EFFECT = ("-v", "--verbose", "-q", "--quiet", "-d", "--debug", "--no-progress", "--ssl", "--no-ssl")


class _Job:
    """The settings of the CronJob. Its further variables replace those that the chart makes of `config`."""

    def __init__(self, conversion: Conversion, agent: Settings) -> None:
        self.conversion, self.config = conversion, agent.section("config")
        self.variables = agent.section("extraEnvironmentVars")
        #: Variable -> where its value is.
        self.from_secrets = {
            each.text("envName"): f"the key {each.text('secretKey')} of the Secret {each.text('secretName')}"
            for each in agent.sections("extraSecretEnvironmentVars")
        }

    def text(self, name: str, field: str) -> str:
        """A setting that becomes this field. FILL_IN, with a note, if its value is elsewhere."""
        variable, default = _CONFIG[name]
        place, is_given = self.config.place(name), self.config.mentions(name)
        self.config.ignore(name)
        if variable in self.from_secrets:
            return self.conversion.fill_in(f"{place}: it came from {self.from_secrets.pop(variable)}", field)
        if variable in self.variables:
            return self.conversion.plain(self.variables, variable, field, needed=True)
        if not is_given and name in ("s3Host", "s3Uri"):
            self.conversion.note(f"{place}: not set, so this is the chart's default, {default}", field)
        return self.conversion.plain(self.config, name, field, needed=True) if is_given else default


def convert_openbao_chart(conversion: Conversion, values: Settings, name: str) -> None:
    """Convert the agent's part of the values. The other parts only say where the servers are."""
    agent = values.section("snapshotAgent")
    if not agent.flag("enabled"):
        conversion.note(
            f"{agent.place('enabled')}: the agent is disabled in these values, but the document enables "
            "backups"
        )
    job = _Job(conversion, agent)
    login = {"method": "kubernetes", "role": job.text("baoRole", f"{AUTH}.role")}
    if (mount := job.text("baoAuthPath", f"{AUTH}.mountPath").strip("/")) != "kubernetes":
        login["mountPath"] = mount
    conversion.note_service_account(agent)
    target = _target(conversion, job)
    target |= _credentials(conversion, agent, job, f"{name}-store")
    days = job.text("s3ExpireDays", f"{RETENTION}.maxAge")
    conversion.add(
        name,
        _addresses(conversion, values, job),
        {"auth": login},
        target,
        schedule=conversion.plain(agent, "schedule", SCHEDULE, needed=True) or "*/15 * * * *",
        retention={"maxAge": f"{days}d" if days.isdecimal() else days} if days else {},
        namespace=values.section("global").text("namespace"),
    )
    conversion.drop(
        job.config, "baoNamespace", "baoAuthNamespace", why="log in to the root namespace", field=AUTH
    )
    conversion.drop(job.config, "tokenPath", why="each run gets a token for its ServiceAccount", field=AUTH)
    conversion.drop(job.variables, "BAO_CACERT", "BAO_SKIP_VERIFY", why=VERIFIED, field="spec.connection")
    conversion.drop(agent, "extraVolumes", "extraVolumeMounts", "resources", "tolerations", why=OF_THE_POD)
    conversion.drop(agent, "annotations", "securityContext", why=OF_THE_POD)
    conversion.drop(agent, "image", "restartPolicy", "concurrencyPolicy", why="the manager runs the Jobs")
    for variable, source in job.from_secrets.items():
        conversion.note(f"{variable}: not carried over: the agent took it from {source}")
    conversion.drop_unread(agent)


def _addresses(conversion: Conversion, values: Settings, job: _Job) -> tuple[str, ...]:
    """The address that the chart gives to its agent. The shell's says nothing about a Kubernetes cluster."""
    shared, server = values.section("global"), values.section("server")
    named = (
        job.variables.text("BAO_ADDR") or shared.text("externalBaoAddr") or shared.text("externalVaultAddr")
    )
    if named or conversion.addresses:
        return conversion.servers((named,) if named else ())
    service, namespace = server.section("service"), shared.text("namespace")
    host = values.text("fullnameOverride") or values.text("nameOverride", "openbao")
    if server.section("ha").flag("enabled") and service.section("active").flag("enabled", default=True):
        host += "-active"
    scheme = "http" if shared.flag("tlsDisable", default=True) else "https"
    if not (namespace and "fullnameOverride" in values):
        why = "the Service's name and namespace depend on the Helm release: compare with kubectl get services"
        conversion.note(f"{ADDRESSES}: {why}", ADDRESSES)
    return (f"{scheme}://{host}{f'.{namespace}.svc' if namespace else ''}:{service.count('port', 8200)}",)


def _target(conversion: Conversion, job: _Job) -> dict[str, Any]:
    """The bucket is in `s3Uri`. `s3Bucket` is s3cmd's --host-bucket, the form of the bucket's host name."""
    bucket, _, prefix = job.text("s3Uri", f"{TARGET}.bucket").removeprefix("s3://").partition("/")
    target: dict[str, Any] = {"provider": "s3", "bucket": bucket}
    if prefix.strip("/"):
        target["pathPrefix"] = prefix.strip("/")
    why = (
        "the agent's cleanup does not expect folders next to its snapshots: use a different prefix while the "
        "agent still runs"
    )
    conversion.note(f"{TARGET}.pathPrefix: {why}", f"{TARGET}.pathPrefix")
    options = dict(_OPTION.findall(job.text("s3cmdExtraFlag", TARGET)))
    host, form = job.text("s3Host", f"{TARGET}.endpoint"), job.text("s3Bucket", f"{TARGET}.usePathStyle")
    if amazon := _AMAZON.fullmatch(host):
        target |= {"region": amazon[1]} if amazon[1] else {}
    else:
        target["endpoint"] = with_scheme(host, no_tls="--no-ssl" in options)
        target["usePathStyle"] = "%(bucket)s" not in form
    place = job.config.place("s3cmdExtraFlag")
    for option, value in options.items():
        if option in _FIELDS:
            target[_FIELDS[option]] = value
        elif option == "--server-side-encryption":
            target.setdefault("s3", {"sse": "AES256"})
        elif option == "--server-side-encryption-kms-id":
            target["s3"] = {"sse": "aws:kms", "kmsKeyId": value}
        elif option == "--no-check-certificate":
            target["insecureSkipVerify"] = True
            conversion.note(
                f"{place}: {option} is carried over; it is safer to add the store's CA as caCert", TARGET
            )
        elif option not in _WITHOUT_EFFECT:
            conversion.note(f"{place}: {option}: not carried over", TARGET)
    return target


def _credentials(conversion: Conversion, agent: Settings, job: _Job, secret: str) -> dict[str, Any]:
    field, existing = f"{TARGET}.credentialsSecretRef", agent.text("s3CredentialsSecret")
    values = {
        name: SecretValue(source=job.from_secrets.pop(name))
        for name in _CREDENTIALS
        if name in job.from_secrets
    }
    values |= {name: SecretValue(job.variables.text(name)) for name in _CREDENTIALS if name in job.variables}
    if path := job.text("baoSecretPath", field):
        values = {
            name: SecretValue(source=f"the field {name} of {path} in OpenBao") for name in _CREDENTIALS[:2]
        }
    if values:
        if existing:
            given = {name: SecretValue(source=f"the Secret {existing}") for name in _CREDENTIALS[:2]}
            values = given | values
        return {"credentialsSecretRef": conversion.secret(secret, values)}
    if existing:
        why = f"the Secret {existing} is used as it is; it must be in the document's namespace"
        conversion.note(f"{agent.place('s3CredentialsSecret')}: {why}", field)
        return {"credentialsSecretRef": {"name": existing}}
    return {}
