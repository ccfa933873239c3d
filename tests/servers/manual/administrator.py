"""The administrator, who alone has a root token and the store's own keys, and pastes what `policy` prints."""

import secrets
import tempfile
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path

from tests.harness.storage.minio import ADMIN
from tests.servers.policies.site import paste

#: MinIO's client is not among the test programs. This notes its calls, which then go to MinIO's admin API.
_MC = """#!/bin/sh
here=$(dirname "$0")
echo "$@" >> "$here/mc-calls"
if [ "$3" = create ]; then cp "$6" "$here/$5.policy"; fi
"""
_CREDENTIALS = ("token", "role_id", "secret_id")


class Administrator:
    """Grants what a printed script grants, and nothing else."""

    def __init__(self, folder, cluster, minio):
        self._folder, self._cluster, self._minio = folder, cluster, minio
        #: The store as each of its users sees it.
        self.users = {}
        self._policies = defaultdict(set)

    def keys_of(self, user):
        """The files of a Secret for this user of the store. A new user may do nothing."""
        if user not in self.users:
            self.users[user] = self._minio.add_user(user, secrets.token_hex(), ["s3:GetObject"], ["none"])
        keys = self.users[user].keys
        return {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key}

    @contextmanager
    def client(self):
        """A new folder with `mc`. Its calls take effect when the context ends."""
        folder = Path(tempfile.mkdtemp(prefix="policy-", dir=self._folder))
        calls = folder / "mc-calls"
        calls.touch()
        (folder / "mc").write_text(_MC)
        (folder / "mc").chmod(0o700)
        yield folder
        for call in calls.read_text().splitlines():
            self._call_minio(call.split(), folder)

    def paste(self, script, user=""):
        """Run a script with this user of the store filled in. Returns the files of the login that it made."""
        with self.client() as folder:
            script = f'PATH="{folder}:$PATH"\n{script}'
            paste(self._cluster, script.replace("<USER>", user).replace("<ALIAS>", "store"), folder)
        return {
            name: (folder / name).read_text().strip() for name in _CREDENTIALS if (folder / name).exists()
        }

    def _call_minio(self, words, folder):
        root = self._minio.root
        match words:
            case ["admin", "policy", "create", "store", name, _]:
                policy = (folder / f"{name}.policy").read_bytes()
                root.ask("PUT", f"{ADMIN}/add-canned-policy", {"name": name}, policy)
            case ["admin", "policy", "attach", "store", name, "--user", user]:
                self.keys_of(user)
                self._policies[user].add(name)
                query = {
                    "policyName": ",".join(self._policies[user]),
                    "userOrGroup": user,
                    "isGroup": "false",
                }
                root.ask("PUT", f"{ADMIN}/set-user-or-group-policy", query)
            case ["admin", "config", "set", "store", "api", "stale_uploads_expiry=24h"]:
                pass  # MinIO's default
            case _:
                raise NotImplementedError(f"mc {' '.join(words)}")
