"""The administrator, who alone has a root token and the store's own keys, and pastes what `policy` prints."""

import secrets
import tempfile
from pathlib import Path

from tests.servers.policies.site import paste

_CREDENTIALS = ("token", "role_id", "secret_id")


class Administrator:
    """Grants what a printed script grants, and nothing else."""

    def __init__(self, folder, cluster, minio):
        self._folder, self.cluster, self._minio = folder, cluster, minio
        #: The store as each of its users sees it.
        self.users = {}

    def keys_of(self, user):
        """The files of a Secret for this user of the store. A new user may do nothing."""
        if user not in self.users:
            self.users[user] = self._minio.add_user(user, secrets.token_hex(), ["s3:GetObject"], ["none"])
        keys = self.users[user].keys
        return {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key}

    def client(self):
        """A new folder with `mc`."""
        folder = Path(tempfile.mkdtemp(prefix="policy-", dir=self._folder))
        self._minio.install_client(folder)
        return folder

    def paste(self, script, user=""):
        """Run a script with this user of the store filled in. Returns the files of the login that it made."""
        if "<USER>" in script:
            self.keys_of(user)
        folder = self.client()
        script = f'PATH="{folder}:$PATH"\n{script}'
        paste(self.cluster, script.replace("<USER>", user).replace("<ALIAS>", "store"), folder)
        return {
            name: (folder / name).read_text().strip() for name in _CREDENTIALS if (folder / name).exists()
        }
