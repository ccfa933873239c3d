"""A MinIO server: an S3 store with users whose permissions a test chooses."""

import base64
import hashlib
import json
import os
import shlex
import shutil
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.pbkdf2 import PBKDF2HMAC
from tests.harness import build
from tests.harness.certificates import LOOPBACK, Authority
from tests.harness.errors import HarnessError
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.running import Running
from tests.harness.storage.s3 import REGION, S3, Keys

ADMIN = "/minio/admin/v3"
ROOT = Keys("root-of-tests", "secret-of-tests")


@dataclass(frozen=True)
class OpenId:
    """The issuer whose tokens MinIO exchanges for temporary keys, and the policy of those keys."""

    #: The issuer's URL. MinIO reads the issuer's published configuration at start-up.
    issuer: str
    audience: str
    #: The name of a policy, which may be created later.
    policy: str
    #: The CA that verifies the issuer, if it differs from the CA of MinIO's own certificate.
    ca_file: Path | None = None

    @property
    def role(self) -> str:
        """The role's ARN.

        MinIO derives it from a hash of the audience. This form is for a server without a region.
        """
        digest = hashlib.sha1(self.audience.encode(), usedforsecurity=False).digest()
        return f"arn:minio:iam:::role/{base64.urlsafe_b64encode(digest).rstrip(b'=').decode()}"

    @property
    def variables(self) -> dict[str, str]:
        """The environment variables that configure MinIO for this issuer."""
        return {
            "MINIO_IDENTITY_OPENID_CONFIG_URL": f"{self.issuer}/.well-known/openid-configuration",
            "MINIO_IDENTITY_OPENID_CLIENT_ID": self.audience,
            "MINIO_IDENTITY_OPENID_ROLE_POLICY": self.policy,
        }


class Minio(Running):
    """One MinIO server with its data in one folder.

    `root` is a client with the owner's permissions, and `add_user` creates others. The server can be stopped,
    killed and restarted, and keeps its address and data.
    """

    def __init__(
        self,
        folder: Path,
        binary: Path,
        authority: Authority | None = None,
        openid: OpenId | None = None,
        address: str = "127.0.0.1",
        kms_key: str = "",
        domain: str = "",
        region: str = "",
    ) -> None:
        """`authority` enables TLS with a certificate from that CA, which the server also trusts.

        With `kms_key`, the server encrypts with a built-in key of that name. It listens only on `address`,
        which may be that of a Kubernetes node so that pods can reach it. With `domain`, it also serves that
        name, with buckets as subdomains. With a `region`, it rejects signatures for the default region.
        """
        self.folder = folder
        self.ca_file = authority.ca_file if authority else None
        self.region = region or REGION
        self.openid = openid
        self._context = authority.client_context() if authority else None
        self.port = free_ports(1)[0]
        self.url = f"{'https' if authority else 'http'}://{address}:{self.port}"
        self.root = S3(self.url, ROOT, self._context, self.region)
        certificates = folder / "certificates"
        if authority:
            names = (domain, f"*.{domain}") if domain else ()
            _place(authority, certificates, (*LOOPBACK, address, *names))
        if openid and openid.ca_file:
            (certificates / "CAs").mkdir(parents=True, exist_ok=True)
            (certificates / "CAs" / "issuer.crt").write_bytes(openid.ca_file.read_bytes())
        self.process = ServerProcess(
            "minio",
            [
                *(binary, "server", folder / "data", "--quiet"),
                *("--address", f"{address}:{self.port}", "--certs-dir", certificates),
            ],
            log=folder / "minio.log",
            variables={
                "MINIO_ROOT_USER": ROOT.access_key,
                "MINIO_ROOT_PASSWORD": ROOT.secret_key,
                "MINIO_BROWSER": "off",
                "MINIO_UPDATE": "off",
                "HOME": str(folder),
                **({"MINIO_SITE_REGION": region} if region else {}),
                **({"MINIO_DOMAIN": domain} if domain else {}),
                **(openid.variables if openid else {}),
                **(
                    {"MINIO_KMS_SECRET_KEY": f"{kms_key}:{base64.b64encode(bytes(32)).decode()}"}
                    if kms_key
                    else {}
                ),
            },
        )

    def start(self) -> None:
        """Start the server, and wait until it responds."""
        (self.folder / "data").mkdir(parents=True, exist_ok=True)
        self.process.start()
        self.process.wait_ready(self.answers)

    def stop(self) -> None:
        """Stop the server. Its data is kept."""
        self.process.stop()

    def kill(self) -> None:
        """Kill the server to simulate a crash."""
        self.process.kill()

    def answers(self) -> bool:
        """Whether the server is ready. Its own health check passes before users and buckets are loaded."""
        try:
            # Listing users blocks until MinIO has loaded its policies. A policy added before that is lost.
            paths = ("/", f"{ADMIN}/list-users")
            return all(self.root.request("GET", path).status == 200 for path in paths)
        except HarnessError:
            return False

    def install_client(self, folder: Path) -> None:
        """Write an `mc` wrapper into the folder. Its alias `store` is this server, as the administrator."""
        scheme, _, host = self.url.partition("://")
        variables = {
            "MC_HOST_store": f"{scheme}://{ROOT.access_key}:{ROOT.secret_key}@{host}",
            "MC_CONFIG_DIR": self.folder / "mc",
            "MC_UPDATE": "off",
            "SSL_CERT_FILE": self.ca_file or os.devnull,
        }
        exports = "".join(f"export {name}={shlex.quote(str(value))}\n" for name, value in variables.items())
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "mc").write_text(f'#!/bin/sh\n{exports}exec {shlex.quote(str(build.binary("mc")))} "$@"\n')
        (folder / "mc").chmod(0o700)

    def add_policy(self, name: str, actions: Sequence[str], buckets: Sequence[str]) -> None:
        """Create a policy that allows only `actions` ("s3:PutObject", ...) on `buckets` and their objects."""
        resources = [f"arn:aws:s3:::{bucket}{rest}" for bucket in buckets for rest in ("", "/*")]
        statement = {"Effect": "Allow", "Action": list(actions), "Resource": resources}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
        self.root.call_api("PUT", f"{ADMIN}/add-canned-policy", {"name": name}, policy)

    def add_user(self, name: str, secret: str, actions: Sequence[str], buckets: Sequence[str]) -> S3:
        """Create a user with a policy of the same name (see `add_policy`), and return a client for it."""
        self.add_policy(name, actions, buckets)
        user = json.dumps({"secretKey": secret, "status": "enabled"}).encode()
        self.root.call_api("PUT", f"{ADMIN}/add-user", {"accessKey": name}, _sealed(ROOT.secret_key, user))
        query = {"policyName": name, "userOrGroup": name, "isGroup": "false"}
        self.root.call_api("PUT", f"{ADMIN}/set-user-or-group-policy", query)
        return S3(self.url, Keys(name, secret), self._context)

    def copy_on_disk(self, bucket: str, key: str, keys: Iterable[str]) -> None:
        """Copy a small object to many keys directly on disk, which is faster than sending requests.

        MinIO keeps each object in its own folder. The file xl.meta in that folder holds all of a small
        object, but not its name.
        """
        root = self.folder / "data" / bucket
        content = (root / key / "xl.meta").read_bytes()
        for each in keys:
            (root / each).mkdir(parents=True)
            (root / each / "xl.meta").write_bytes(content)

    def remove_on_disk(self, bucket: str, prefix: str) -> None:
        """Delete all objects under a prefix directly on disk, which is faster than sending requests."""
        shutil.rmtree(self.folder / "data" / bucket / prefix)

    def remove_user(self, name: str) -> None:
        """Delete a user, which invalidates the user's keys."""
        self.root.call_api("DELETE", f"{ADMIN}/remove-user", {"accessKey": name})


def _place(authority: Authority, folder: Path, hosts: tuple[str, ...]) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    issued = authority.issue("minio", hosts)
    (folder / "public.crt").write_bytes(issued.certificate.read_bytes())
    (folder / "private.key").write_bytes(issued.key.read_bytes())
    (folder / "CAs").mkdir(exist_ok=True)
    (folder / "CAs" / "ca.crt").write_bytes(authority.ca_file.read_bytes())


def _sealed(password: str, plain: bytes) -> bytes:
    """Encrypt a request body for MinIO's admin API, which does not accept secret keys in plain text.

    The format is that of madmin-go's `EncryptData`: a salt (32 bytes), the byte 2 for PBKDF2 with
    AES-256-GCM, a nonce (8 bytes), and then the fragments of a secure-io stream. Here there is a single
    fragment of at most 16 KiB. The last fragment's associated data is 0x80, followed by the tag of an empty
    message with sequence number 0.
    """
    assert len(plain) <= 1 << 14, "more than one fragment"
    salt, nonce = os.urandom(32), os.urandom(8)
    cipher = AESGCM(PBKDF2HMAC(SHA256(), length=32, salt=salt, iterations=8192).derive(password.encode()))
    tag = cipher.encrypt(nonce + (0).to_bytes(4, "little"), b"", b"")
    return salt + b"\2" + nonce + cipher.encrypt(nonce + (1).to_bytes(4, "little"), plain, b"\x80" + tag)
