"""The TLS flags of the `bao` and `vault` commands that are printed for users to paste."""

from bao_backup.core.values import Value


class ClientTls(Value, frozen=True, kw_only=True):
    """The paths and the server name that a client needs to reach the servers. Empty if it needs none."""

    ca_file: str = ""
    client_cert_file: str = ""
    client_key_file: str = ""
    server_name: str = ""

    @property
    def flags(self) -> list[str]:
        """The flags for the command's own connection."""
        values = self._files | {"tls-server-name": self.server_name}
        return [f"-{name}={value}" for name, value in values.items() if value]

    @property
    def leader_flags(self) -> list[str]:
        """The flags of `operator raft join` for the node's connection to the leader."""
        return [f"-leader-{name}=@{file}" for name, file in self._files.items() if file]

    @property
    def _files(self) -> dict[str, str]:
        return {
            "ca-cert": self.ca_file,
            "client-cert": self.client_cert_file,
            "client-key": self.client_key_file,
        }
