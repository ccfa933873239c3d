"""The administrator, who manages the server's logins and the store's users, and runs what `policy` prints."""

import secrets
import tempfile
from pathlib import Path

from tests.servers.policies.site import paste

_CREDENTIALS = ("token", "role_id", "secret_id")


class Administrator:
    """Grants exactly the permissions in the scripts that `policy` prints."""

    def __init__(self, folder, cluster, minio):
        self._folder, self.cluster, self._minio = folder, cluster, minio
        #: An S3 client for each user of the store, by user name.
        self.users = {}

    def keys_of(self, user):
        """Return this store user's keys as the files of a Secret. A new user gets no useful permission."""
        if user not in self.users:
            self.users[user] = self._minio.add_user(user, secrets.token_hex(), ["s3:GetObject"], ["none"])
        keys = self.users[user].keys
        return {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key}

    def client(self):
        """Return a new folder that contains `mc`."""
        folder = Path(tempfile.mkdtemp(prefix="policy-", dir=self._folder))
        self._minio.install_client(folder)
        return folder

    def paste(self, script, user=""):
        """Run a script with this store user filled in, and return the credential files that it wrote."""
        if "<USER>" in script:
            self.keys_of(user)
        folder = self.client()
        script = f'PATH="{folder}:$PATH"\n{script}'
        paste(self.cluster, script.replace("<USER>", user).replace("<ALIAS>", "store"), folder)
        return {
            name: (folder / name).read_text().strip() for name in _CREDENTIALS if (folder / name).exists()
        }
