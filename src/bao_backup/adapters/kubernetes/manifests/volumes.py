"""The volumes of a run's pod: Secrets, and tokens of its ServiceAccount."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import NamedTuple

from bao_backup.adapters.kubernetes.manifests.owned import Manifest
from bao_backup.adapters.kubernetes.manifests.work import JobWork
from bao_backup.core.documents.job_template import OWN_VOLUME
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.errors.base import InternalError
from bao_backup.core.resolve.job import SERVER_PROGRAM
from bao_backup.core.resolve.run import IN_POD, ca_secret
from bao_backup.core.server.auth_methods import AuthMethod, Proof

#: 0400. The kubelet also lets the pod's group read.
SECRET_MODE = 0o400
#: The lifetime of a token. The kubelet renews it in time.
TOKEN_SECONDS = 3600
AWS_AUDIENCE = "sts.amazonaws.com"
TEMPORARY_FOLDER = "/tmp"  # noqa: S108 - the pod's own
TEMPORARY_SPACE = "64Mi"
#: The program that a drill starts.
SERVER_VOLUME = f"{OWN_VOLUME}server"


class MountedVolume(NamedTuple):
    """A volume, and the folder where it is mounted."""

    name: str
    source: Manifest
    folder: str
    read_only: bool = True

    @property
    def mount(self) -> Manifest:
        """Its entry in `volumeMounts`."""
        mount: Manifest = {"name": self.name, "mountPath": self.folder}
        return mount | {"readOnly": True} if self.read_only else mount


def mounted(work: JobWork) -> tuple[MountedVolume, ...]:
    """List the run's own volumes, at the paths in its settings. Each path occurs once."""
    # A drill writes the backup and the server's data there.
    temporary: Manifest = {"emptyDir": {} if work.drill else {"sizeLimit": TEMPORARY_SPACE}}
    found = [MountedVolume(f"{OWN_VOLUME}tmp", temporary, TEMPORARY_FOLDER, read_only=False)]
    if work.asks_server:
        found += _for_server(work)
    if work.signing_key:
        found.append(_secret_file("signing", work.signing_secret, SIGNING_KEY, work.signing_key))
    if work.identity_secret:
        found.append(_secret("identity", work.identity_secret, IN_POD.identity))
    if work.drill is not None:
        folder = str(PurePosixPath(SERVER_PROGRAM).parent)
        found.append(MountedVolume(SERVER_VOLUME, {"emptyDir": {}}, folder, read_only=False))
        if work.drill.unseal_secret:
            found.append(_secret("unseal", work.drill.unseal_secret, IN_POD.unseal))
    for each in work.targets:
        if each.credentials.folder:
            secret, folder = each.target.credentials_secret, each.credentials.folder
            found.append(_secret(each.volume, secret, folder, optional=each.optional))
        if each.credentials.role_token:
            found.append(_token("aws-token", AWS_AUDIENCE, each.credentials.role_token))
    return tuple({mounted.folder: mounted for mounted in reversed(found)}.values())[::-1]


def _for_server(work: JobWork) -> list[MountedVolume]:
    """The servers' CA, the client's certificate and the login."""
    auth, found = work.bao.auth, list[MountedVolume]()
    ca = ca_secret(work.cluster)
    if ca is not None:
        found.append(_secret_file("ca", ca.name, ca.key, IN_POD.ca))
    connection = work.cluster.spec.connection
    if connection is not None and connection.client_cert_secret_ref is not None:
        found.append(_secret("client-tls", connection.client_cert_secret_ref.name, IN_POD.client_certificate))
    if not work.logs_in:
        return found
    proof = auth.method.facts.proof
    if proof is Proof.POD_TOKEN:
        found.append(_token("token", auth.audience, auth.file))
    elif auth.method is AuthMethod.TOKEN:
        found.append(_secret_file("token", _login_secret(work), "token", auth.file))
    elif proof is Proof.SECRET:  # a cloud's own webhook or agent gives the pod its identity
        found.append(_secret("login", _login_secret(work), auth.file))
    return found


def _login_secret(work: JobWork) -> str:
    if not work.login_secret:
        raise InternalError("mount the login credentials", "the document names no Secret for them")
    return work.login_secret


def _secret(name: str, secret: str, folder: str, *, optional: bool = False) -> MountedVolume:
    may_lack = {"optional": True} if optional else {}
    source = {"secret": {"secretName": secret, "defaultMode": SECRET_MODE, **may_lack}}
    return MountedVolume(f"{OWN_VOLUME}{name}", source, folder)


def _secret_file(name: str, secret: str, key: str, file: str) -> MountedVolume:
    """Mount a single key of a Secret."""
    path = PurePosixPath(file)
    items = [{"key": key, "path": path.name}]
    source = {"secret": {"secretName": secret, "defaultMode": SECRET_MODE, "items": items}}
    return MountedVolume(f"{OWN_VOLUME}{name}", source, str(path.parent))


def _token(name: str, audience: str, file: str) -> MountedVolume:
    """A token of the pod's ServiceAccount, for this audience alone."""
    path = PurePosixPath(file)
    token = {"audience": audience, "expirationSeconds": TOKEN_SECONDS, "path": path.name}
    source = {"projected": {"sources": [{"serviceAccountToken": token}]}}
    return MountedVolume(f"{OWN_VOLUME}{name}", source, str(path.parent))
