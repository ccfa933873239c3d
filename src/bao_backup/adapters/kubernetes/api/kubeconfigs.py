"""Loads kubeconfigs as kubectl does: files, context, credentials, impersonation and exec plugins.

Exec plugins are run here so that their prompts reach the user: the library's own runner captures standard
error, where a device login prints its URL and code.

Source: Kubernetes documentation, "Authenticating", section "client-go credential plugins".
"""

import asyncio
import json
import os
import shutil
from base64 import b64encode
from collections.abc import Mapping
from contextlib import suppress
from copy import deepcopy
from pathlib import Path
from typing import Any
from urllib.parse import quote

import yaml
from kubernetes_asyncio.client import Configuration
from kubernetes_asyncio.config import ConfigException
from kubernetes_asyncio.config.kube_config import ConfigNode

from bao_backup.adapters.kubernetes.api.openid import OpenIdVerifyingLoader
from bao_backup.core.decoding import LimitError
from bao_backup.core.errors.base import one_line
from bao_backup.host.file_names import may_be_secret, redact_path
from bao_backup.host.paths import exists, may_exist
from bao_backup.net.proxy import is_plain_on_network
from bao_backup.user_input import MAX_DOCUMENT_BYTES, load_yaml, read_text

#: The errors that loading a kubeconfig or running its exec plugin can raise. Format them with
#: `describe_kubeconfig_error`.
KUBECONFIG_ERRORS = (
    ConfigException,
    OSError,
    ValueError,
    KeyError,
    TypeError,
    AttributeError,
    yaml.YAMLError,
    LimitError,
)
#: If the user has one of these fields, kubectl does not run the exec plugin.
_STATIC_CREDENTIAL_FIELDS = (
    "token",
    "tokenFile",
    "username",
    "client-certificate",
    "client-certificate-data",
)
#: The only fields of a user that kubectl sends over plain HTTP.
_IMPERSONATION_FIELDS = ("as", "as-groups", "as-uid", "as-user-extra")


class KubeconfigLogin(Configuration):
    """The client configuration for a kubeconfig's context, with its credentials at load time."""

    def __init__(self, source: Kubeconfig) -> None:
        super().__init__()
        self.source = source
        #: The context's namespace. Empty if it has none.
        self.namespace = ""
        #: The headers for `as`, `as-groups`, `as-uid` and `as-user-extra`.
        self.impersonation: list[tuple[str, str]] = []
        #: Whether an exec plugin provided the credentials.
        self.from_exec_plugin = False


class Kubeconfig:
    """A list of kubeconfig files, and the context to use.

    The default is the first `current-context` in the files. The library would take the last.
    """

    def __init__(self, files: list[str], context: str) -> None:
        self._files = files
        self._context = context
        #: The cached contents of pipes, which can be read only once.
        self._pipe_contents: dict[str, str] = {}

    async def load(self) -> KubeconfigLogin:
        """Read the files and credentials. Later calls reload them, but keep the first call's context.

        Raises ConfigurationError, or one of `KUBECONFIG_ERRORS`.
        """
        # Prefer libyaml, which is many times faster: the files are reloaded every minute in the event loop.
        loader = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader
        loaded = {file: load_yaml(self._read_file(file, "the kubeconfig"), loader) for file in self._files}
        contents = {file: documents[0] for file, documents in loaded.items() if documents and documents[0]}
        if not contents:
            raise ConfigException("the kubeconfig is empty")
        current_contexts = (content.get("current-context") for content in contents.values())
        self._context = self._context or next(filter(None, current_contexts), "")
        if not self._context:
            raise ConfigException("current-context is not set")
        context, _ = _find_entry(contents, "context", self._context)
        cluster, cluster_file = _find_entry(contents, "cluster", context.get("cluster"))
        user, user_file = _find_entry(contents, "user", context.get("user"), required=False)
        if is_plain_on_network(str(cluster.get("server")), cluster.get("proxy-url")):
            user = {name: value for name, value in user.items() if name in _IMPERSONATION_FIELDS}
        user = self._resolve_credentials(user, user_file)
        original = deepcopy(contents)

        def save(_: object) -> None:
            """Write a refreshed OpenID token back to the user's file.

            The library's default persister fails, and only after the old token is spent.
            """
            if contents[user_file] != original[user_file] and user_file not in self._pipe_contents:
                Path(user_file).write_text(yaml.safe_dump(contents[user_file]), encoding="utf-8")

        login = KubeconfigLogin(self)
        login.namespace = str(context.get("namespace") or "")
        login.impersonation = _impersonation_headers(user)
        if plugin := user.pop("exec", None):
            login.from_exec_plugin = True
            user |= await run_exec_plugin(plugin)
        config = {
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "clusters": [ConfigNode(cluster_file, {"name": "it", "cluster": cluster}, cluster_file)],
            "users": [ConfigNode(user_file, {"name": "it", "user": user}, user_file)],
        }
        config_loader = OpenIdVerifyingLoader(config, "it", config_base_path=None, config_persister=save)
        try:
            await config_loader.load_and_set(login)
        except ConfigException:
            _raise_if_unreachable(cluster, cluster_file)
            _raise_if_unreachable(user, user_file)
            raise
        return login

    def _resolve_credentials(self, user: dict[str, Any], user_file: str) -> dict[str, Any]:
        """Return a copy of `user`, adjusted so that the library picks the same credentials as kubectl."""
        folder = Path(user_file).absolute().parent
        user = {name: value for name, value in user.items() if value}
        if any(name in user for name in _STATIC_CREDENTIAL_FIELDS):
            user.pop("exec", None)
        if "exec" in user and os.sep in user["exec"]["command"]:
            user["exec"] = user["exec"] | {"command": str(folder / user["exec"]["command"])}
        path_fields = ("client-key",) if "token" in user else ("client-key", "tokenFile")
        for field in path_fields:
            if f"{field}-data" in user or field not in user:
                continue
            # The value may be a pasted secret. Joined to the folder, it would be shown as a path.
            if not os.path.exists(folder / user[field]) and may_be_secret(user[field]):
                raise ConfigException(
                    f"{field} {redact_path(user[field])} is missing or unreadable in {folder}"
                )
        if "tokenFile" in user:
            file = folder / user.pop("tokenFile")
            if "token" not in user or os.path.exists(file):
                user["token"] = self._read_file(str(file), "the token file").strip() or user.get("token")
            if not user["token"]:
                raise ConfigException(f"the token file {file} is empty")
        return user

    def _read_file(self, file: str, description: str) -> str:
        if file in self._pipe_contents:
            return self._pipe_contents[file]
        text = read_text(file, f"read {description} {file}", limit=MAX_DOCUMENT_BYTES)
        if not Path(file).is_file():
            self._pipe_contents[file] = text
        return text


def _raise_if_unreachable(entry: Mapping[str, Any], kubeconfig: str) -> None:
    """Raise ConfigurationError for an unreachable file of a cluster or user. The library calls it missing."""
    for field in ("certificate-authority", "client-certificate", "client-key"):
        name = str(entry.get(field, ""))
        if not may_be_secret(name):
            exists(Path(kubeconfig).parent / name)


def default_kubeconfig() -> str:
    """Return the path list in KUBECONFIG, or else the default path."""
    return os.environ.get("KUBECONFIG") or "~/.kube/config"


def find_kubeconfig_files(kubeconfig: str, *, has_pod_login: bool) -> list[str]:
    """Return the --kubeconfig file, or else the default files, omitting those that do not exist.

    An unreachable file is included, so that reading it fails: the next file may select another cluster.
    """
    if kubeconfig:
        return [kubeconfig] if may_exist(kubeconfig) else []
    # A pod needs no kubeconfig, and its HOME may be another user's.
    is_optional = has_pod_login and not os.environ.get("KUBECONFIG")
    is_present = os.path.exists if is_optional else may_exist
    paths = (os.path.expanduser(path) for path in default_kubeconfig().split(os.pathsep))
    return [path for path in paths if is_present(path)]


def describe_kubeconfig_error(error: Exception) -> str:
    """Describe one of `KUBECONFIG_ERRORS` without leaking a secret."""
    if isinstance(error, OSError) and error.strerror:
        # It may be a file or a program that the kubeconfig names.
        return f"{error.filename}: {error.strerror.lower()}" if error.filename else error.strerror.lower()
    # Only the library's own errors are safe to show: others may quote the file.
    if isinstance(error, ConfigException | LimitError):
        return one_line(str(error))[:300]
    return type(error).__name__


def _find_entry(
    contents: dict[str, Any], kind: str, name: str | None, *, required: bool = True
) -> tuple[dict[str, Any], str]:
    """Return the first cluster, user or context with this name, and the file that defines it."""
    for file, content in contents.items():
        for entry in content.get(f"{kind}s") or ():
            if entry["name"] == name:
                return entry.get(kind) or {}, file
    if required:
        raise ConfigException(f"the kubeconfig has no {kind} {name!r}")
    return {}, next(iter(contents))


def _impersonation_headers(user: dict[str, Any]) -> list[tuple[str, str]]:
    headers = [("Impersonate-Uid", str(user["as-uid"]))] if "as-uid" in user else []
    extras = {f"Extra-{quote(key, safe='')}": values for key, values in user.get("as-user-extra", {}).items()}
    for name, values in {"Group": user.get("as-groups", []), **extras}.items():
        if not isinstance(values, list):
            raise ConfigException("expected lists in as-groups and as-user-extra")
        headers += [(f"Impersonate-{name}", str(value)) for value in values]
    if headers and "as" not in user:
        raise ConfigException("as-groups, as-uid and as-user-extra require a user in `as`")
    return [("Impersonate-User", str(user["as"])), *headers] if "as" in user else []


async def run_exec_plugin(program: Mapping[str, Any]) -> dict[str, str]:
    """Run the exec plugin, and return its credentials as the fields of a kubeconfig user.

    Args:
        program: the user's `exec` section.

    Raises:
        ConfigException: the program failed, or printed no credentials.
        OSError: it cannot be started.
    """
    for field in ("command", "apiVersion"):
        if not program.get(field):
            raise ConfigException(f"the exec plugin has no {field}")
    name = str(program["command"])
    mode = program.get("interactiveMode") or "IfAvailable"
    interactive = mode != "Never" and os.isatty(0)
    if mode == "Always" and not interactive:
        raise ConfigException(f"the exec plugin {name} requires a terminal (interactiveMode: Always)")
    request = {
        "apiVersion": program["apiVersion"],
        "kind": "ExecCredential",
        "spec": {"interactive": interactive},
    }
    variables = {str(entry["name"]): str(entry["value"]) for entry in program.get("env") or ()}
    if (install_hint := program.get("installHint")) and shutil.which(name) is None:
        raise ConfigException(f"the exec plugin {name} is not installed: {install_hint}")
    process = await asyncio.create_subprocess_exec(
        name,
        *map(str, program.get("args") or ()),
        env=os.environ | variables | {"KUBERNETES_EXEC_INFO": json.dumps(request)},
        # Without a terminal, standard input may carry a document or unseal keys for this command.
        stdin=None if interactive else asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        output, _ = await process.communicate()
    except asyncio.CancelledError:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        raise
    if process.returncode:
        raise ConfigException(f"the exec plugin {name} exited with {process.returncode}")
    return _parse_credentials(output, name, program["apiVersion"])


def _parse_credentials(output: bytes, name: str, version: str) -> dict[str, str]:
    """Parse the ExecCredential that the exec plugin `name` printed into the fields of a kubeconfig user.

    `version` is the expected apiVersion. Errors never quote the output, which may contain a token.
    """
    try:
        credential = json.loads(output)
        status = credential["status"]
        token = status.get("token") or ""
        certificate = status.get("clientCertificateData") or ""
        key = status.get("clientKeyData") or ""
    except ValueError, KeyError, TypeError, AttributeError:
        raise ConfigException(f"the exec plugin {name} did not print an ExecCredential") from None
    if credential.get("apiVersion") != version:
        raise ConfigException(f"the exec plugin {name} returned an apiVersion other than {version}")
    if bool(certificate) != bool(key) or not (token or key):
        raise ConfigException(f"the exec plugin {name} returned neither a token nor a certificate and key")
    fields = {"token": token} if token else {}
    if key:
        fields["client-certificate-data"] = b64encode(certificate.encode()).decode()
        fields["client-key-data"] = b64encode(key.encode()).decode()
    return fields
