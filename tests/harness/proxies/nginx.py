"""A real nginx in front of a cluster's nodes, with one address for each load-balancing method."""

import grp
import os
import pwd
import socket
from collections.abc import Mapping
from pathlib import Path

from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.running import Running

#: nginx either terminates TLS and picks a node for each request, in turn or at random, or passes whole
#: connections through.
ROUND_ROBIN, RANDOM, PASSTHROUGH = BALANCERS = ("round_robin", "random", "passthrough")
_TEMPORARY = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


class Nginx(Running):
    """An nginx on loopback with TLS. `urls` has the address of each of `BALANCERS` and of each site."""

    def __init__(
        self, folder: Path, authority: Authority, nodes: list[str], sites: Mapping[str, str] | None = None
    ) -> None:
        """`nodes` are https URLs. `sites` maps the names of additional addresses to their `location` blocks.

        A site may use the upstream `round_robin`, and the `limit_req` zones `slow` and `quick`.
        """
        folder.mkdir(parents=True, exist_ok=True)
        sites = {
            name: f"location / {{ proxy_pass https://{name}; }}" for name in (ROUND_ROBIN, RANDOM)
        } | dict(sites or {})
        self._ports = dict(zip((PASSTHROUGH, *sites), free_ports(len(sites) + 1), strict=True))
        self.urls = {name: f"https://127.0.0.1:{port}" for name, port in self._ports.items()}
        binary, issued = build.binary("nginx"), authority.issue("nginx")
        servers = " ".join(f"server {url.removeprefix('https://')};" for url in nodes)
        lines = [
            f'load_module "{binary.parents[1]}/lib/nginx/modules/ngx_stream_module.so";',
            # Without `user`, an nginx that runs as root needs a group named "nobody".
            f"user {pwd.getpwuid(os.getuid()).pw_name} {grp.getgrgid(os.getgid()).gr_name};",
            f"daemon off; master_process off; pid {folder / 'pid'}; events {{}}",
            f"stream {{ upstream nodes {{ {servers} }}",
            f"server {{ listen 127.0.0.1:{self._ports[PASSTHROUGH]}; proxy_pass nodes; }} }}",
            "http { access_log off; client_max_body_size 0; proxy_http_version 1.1;",
            *(f"{kind}_temp_path {folder / kind};" for kind in _TEMPORARY),
            f"ssl_certificate {issued.certificate}; ssl_certificate_key {issued.key};",
            "limit_req_zone $server_port zone=slow:64k rate=2r/s;",
            "limit_req_zone $server_port zone=quick:64k rate=20r/s;",
            f"upstream {ROUND_ROBIN} {{ {servers} }} upstream {RANDOM} {{ random; {servers} }}",
            *(f"server {{ listen 127.0.0.1:{self._ports[name]} ssl; {sites[name]} }}" for name in sites),
            "}",
        ]
        (folder / "nginx.conf").write_text("\n".join(lines) + "\n", encoding="utf-8")
        command = [binary, "-e", "stderr", "-p", folder, "-c", folder / "nginx.conf"]
        self.process = ServerProcess("nginx", command, log=folder / "nginx.log")

    def start(self) -> None:
        """Start nginx, and wait until it listens. It opens all ports before it serves on any."""
        self.process.start()
        self.process.wait_ready(lambda: all(map(_listens, self._ports.values())))

    def stop(self) -> None:
        """Stop nginx."""
        self.process.stop(grace=3)


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
