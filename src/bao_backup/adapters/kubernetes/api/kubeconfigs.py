"""Reads kubeconfigs as kubectl does: the files, their context, its credentials, and whom it impersonates.

Runs the login program of a kubeconfig as kubectl does, so that its prompts reach the user.

The library's own runner captures standard error, where a device login prints its URL and code.
Source: Kubernetes documentation, "Authenticating", section "client-go credential plugins".
"""

from __future__ import annotations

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
from kubernetes_asyncio.config.kube_config import ConfigNode, KubeConfigLoader

from bao_backup.core.decoding import LimitError
from bao_backup.core.errors.base import one_line
from bao_backup.file_names import may_be_secret, shown_name
from bao_backup.user_input import DOCUMENTS, load_yaml, read_text

#: What a kubeconfig, or its login program, can raise. Show it by `why_unread`.
UNREADABLE = (
    ConfigException,
    OSError,
    ValueError,
    KeyError,
    TypeError,
    AttributeError,
    yaml.YAMLError,
    LimitError,
)
#: With one of these, kubectl runs no login program.
_STATIC = ("token", "tokenFile", "username", "client-certificate", "client-certificate-data")


class Login(Configuration):
    """The connection of a kubeconfig's context, with its credentials at one moment."""

    def __init__(self, source: Kubeconfig) -> None:
        super().__init__()
        self.source = source
        #: The context's namespace. Empty if it has none.
        self.namespace = ""
        #: The headers for `as` and its relatives.
        self.impersonation: list[tuple[str, str]] = []
        #: Whether a program gave the credentials.
        self.by_program = False


class Kubeconfig:
    """These files, and the named context or else the first current one. The library would take the last."""

    def __init__(self, files: list[str], context: str) -> None:
        self._files = files
        self._context = context
        #: What came out of pipes, which can be read only once.
        self._piped: dict[str, str] = {}

    async def load(self) -> Login:
        """Read everything again; the context stays that of the first call.

        Raises ConfigurationError, and those in `UNREADABLE`.
        """
        # The files are read again each minute, in the event loop: libyaml is many times faster.
        loader = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader
        loaded = {file: load_yaml(self._read(file, "the kubeconfig"), loader) for file in self._files}
        contents = {file: each[0] for file, each in loaded.items() if each and each[0]}
        if not contents:
            raise ConfigException("the kubeconfig is empty")
        current = (content.get("current-context") for content in contents.values())
        self._context = self._context or next(filter(None, current), "")
        if not self._context:
            raise ConfigException("current-context is not set")
        context, _ = _entry(contents, "context", self._context)
        cluster, cluster_file = _entry(contents, "cluster", context.get("cluster"))
        user, user_file = _entry(contents, "user", context.get("user"), needed=False)
        user, saved = self._credentials(user, user_file), deepcopy(contents)

        def save(_: object) -> None:
            """For a renewed OpenID token. The library's own choice fails, after the old token is spent."""
            if contents[user_file] != saved[user_file] and user_file not in self._piped:
                Path(user_file).write_text(yaml.safe_dump(contents[user_file]), encoding="utf-8")

        login = Login(self)
        login.namespace, login.impersonation = str(context.get("namespace") or ""), _impersonation(user)
        if program := user.pop("exec", None):
            login.by_program = True
            user |= await run_login_program(program)
        parts = {
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "clusters": [ConfigNode(cluster_file, {"name": "it", "cluster": cluster}, cluster_file)],
            "users": [ConfigNode(user_file, {"name": "it", "user": user}, user_file)],
        }
        await KubeConfigLoader(parts, "it", config_base_path=None, config_persister=save).load_and_set(login)
        return login

    def _credentials(self, user: dict[str, Any], of_file: str) -> dict[str, Any]:
        """The user, changed so that the library chooses the credentials that kubectl does."""
        folder, user = Path(of_file).absolute().parent, {name: value for name, value in user.items() if value}
        if any(name in user for name in _STATIC):
            user.pop("exec", None)
        if "exec" in user and os.sep in user["exec"]["command"]:
            user["exec"] = user["exec"] | {"command": str(folder / user["exec"]["command"])}
        for field in ("client-key",) if "token" in user else ("client-key", "tokenFile"):
            if f"{field}-data" in user or field not in user:
                continue
            # Behind the folder, the value would pass as a path.
            if not os.path.exists(folder / user[field]) and may_be_secret(user[field]):
                raise ConfigException(f"{field} {shown_name(user[field])} does not exist in {folder}")
        if "tokenFile" in user:
            file = folder / user.pop("tokenFile")
            if "token" not in user or os.path.exists(file):
                user["token"] = self._read(str(file), "the token file").strip() or user.get("token")
            if not user["token"]:
                raise ConfigException(f"the token file {file} is empty")
        return user

    def _read(self, file: str, what: str) -> str:
        if file in self._piped:
            return self._piped[file]
        text = read_text(file, f"read {what} {file}", limit=DOCUMENTS)
        if not Path(file).is_file():
            self._piped[file] = text
        return text


def usual_kubeconfig() -> str:
    """The list of files in KUBECONFIG, or else the default file."""
    return os.environ.get("KUBECONFIG") or "~/.kube/config"


def _may_exist(file: str) -> bool:
    """A closed folder hides whether the file exists. Reading it then names the real cause."""
    try:
        os.stat(file)
    except (OSError, ValueError) as error:
        return isinstance(error, PermissionError)
    return True


def existing_files(kubeconfig: str) -> list[str]:
    """The file of --kubeconfig, or else the usual ones, without those that do not exist."""
    if kubeconfig:
        return [kubeconfig] if _may_exist(kubeconfig) else []
    paths = (os.path.expanduser(each) for each in usual_kubeconfig().split(os.pathsep))
    return [path for path in paths if os.path.exists(path)]


def why_unread(error: Exception) -> str:
    """The reason for one of `UNREADABLE`, without a secret."""
    if isinstance(error, OSError) and error.strerror:
        # It may be a file or a program that the kubeconfig names.
        return f"{error.filename}: {error.strerror.lower()}" if error.filename else error.strerror.lower()
    # Only the library's own errors are safe to show: others may quote the file.
    return (
        one_line(str(error))[:300]
        if isinstance(error, ConfigException | LimitError)
        else type(error).__name__
    )


def _entry(
    contents: dict[str, Any], kind: str, name: str | None, *, needed: bool = True
) -> tuple[dict[str, Any], str]:
    """The first cluster, user or context of this name, and its file."""
    for file, content in contents.items():
        for each in content.get(f"{kind}s") or ():
            if each["name"] == name:
                return each.get(kind) or {}, file
    if needed:
        raise ConfigException(f"the kubeconfig has no {kind} {name!r}")
    return {}, next(iter(contents))


def _impersonation(user: dict[str, Any]) -> list[tuple[str, str]]:
    headers = [("Impersonate-Uid", str(user["as-uid"]))] if "as-uid" in user else []
    lists = {f"Extra-{quote(key, safe='')}": values for key, values in user.get("as-user-extra", {}).items()}
    for name, values in {"Group": user.get("as-groups", []), **lists}.items():
        if not isinstance(values, list):
            raise ConfigException("expected lists in as-groups and as-user-extra")
        headers += [(f"Impersonate-{name}", str(each)) for each in values]
    if headers and "as" not in user:
        raise ConfigException("as-groups, as-uid and as-user-extra require a user in `as`")
    return [("Impersonate-User", str(user["as"])), *headers] if "as" in user else []


async def run_login_program(program: Mapping[str, Any]) -> dict[str, str]:
    """The credentials that the program prints, as the fields of a kubeconfig's user.

    Args:
        program: the user's `exec` section.

    Raises:
        ConfigException: the program failed, or printed no credentials.
        OSError: it cannot be started.
    """
    for field in ("command", "apiVersion"):
        if not program.get(field):
            raise ConfigException(f"the exec plugin has no {field}")
    name, mode = str(program["command"]), program.get("interactiveMode") or "IfAvailable"
    interactive = mode != "Never" and os.isatty(0)
    if mode == "Always" and not interactive:
        raise ConfigException(f"the exec plugin {name} requires a terminal (interactiveMode: Always)")
    request = {
        "apiVersion": program["apiVersion"],
        "kind": "ExecCredential",
        "spec": {"interactive": interactive},
    }
    variables = {str(entry["name"]): str(entry["value"]) for entry in program.get("env") or ()}
    if (install := program.get("installHint")) and shutil.which(name) is None:
        raise ConfigException(f"the exec plugin {name} is not installed: {install}")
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
    """No error quotes the output, which may contain a token."""
    try:
        credential = json.loads(output)
        status = credential["status"]
        token, certificate, key = (
            status.get(field) or "" for field in ("token", "clientCertificateData", "clientKeyData")
        )
    except (ValueError, KeyError, TypeError, AttributeError):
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
