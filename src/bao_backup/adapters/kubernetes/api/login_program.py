"""Runs the login program of a kubeconfig as kubectl does, so that its prompts reach the user.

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
from typing import Any

from kubernetes_asyncio.config import ConfigException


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
