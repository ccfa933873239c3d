"""A stand-in for the cluster's DNS that resolves headless Services and their pods from EndpointSlices.

The API server's Service resolves to the node, where a test may forward its port. The names follow
https://github.com/kubernetes/dns/blob/master/docs/specification.md, and the messages follow RFC 1035.
"""

import socket
import socketserver
import struct
import threading

from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.node.files import CLUSTER_DOMAIN
from tests.harness.running import Running

_HEADER_BYTES = 12
_TYPE_A = 1
#: The header flags: response, authoritative, recursion desired and recursion available.
_RESPONSE = 0x8580
_NXDOMAIN = 3
#: A compression pointer to the name in the question.
_QUESTION_NAME = 0xC000 | _HEADER_BYTES


class ClusterDns(Running):
    """A DNS server for the pods of a node. It forwards nothing, so all other names get NXDOMAIN."""

    def __init__(self, plane: ControlPlane, address: str) -> None:
        self._plane, self._address = plane, address
        #: Pods to omit when their Service's name is resolved. Their own names still resolve.
        self.unlisted: set[str] = set()
        respond = self._respond

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                query, listener = self.request
                listener.sendto(respond(query), self.client_address)

        self._server = socketserver.UDPServer((address, 53), Handler)
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.1,), daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop the server."""
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    def addresses(self, name: str) -> list[str]:
        """Resolve `SERVICE.NAMESPACE.svc.DOMAIN`, or the same name prefixed with `POD.` for a single pod."""
        labels = name.removesuffix(f".svc.{CLUSTER_DOMAIN}").split(".")
        if not name.endswith(f".svc.{CLUSTER_DOMAIN}") or len(labels) not in (2, 3):
            return []
        if labels == ["kubernetes", "default"]:
            return [self._address]
        *pod, service, namespace = labels
        path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
        response = self._plane.request("GET", f"{path}?labelSelector=kubernetes.io/service-name={service}")
        return [
            endpoint["addresses"][0]
            for endpoint_slice in response.json()["items"]
            for endpoint in endpoint_slice["endpoints"] or ()
            # With publishNotReadyAddresses, Kubernetes reports every endpoint as ready.
            if endpoint["conditions"]["ready"] and pod in ([], [endpoint.get("hostname")])
            if pod or endpoint.get("hostname") not in self.unlisted
        ]

    def _respond(self, query: bytes) -> bytes:
        labels, at = [], _HEADER_BYTES
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode().lower())
            at += 1 + length
        question, (query_type,) = query[_HEADER_BYTES : at + 5], struct.unpack_from("!H", query, at + 1)
        addresses = self.addresses(".".join(labels))
        records = [
            struct.pack("!HHHIH", _QUESTION_NAME, _TYPE_A, 1, 0, 4) + socket.inet_aton(address)
            for address in addresses
            if query_type == _TYPE_A
        ]
        flags = _RESPONSE | (0 if addresses else _NXDOMAIN)
        return query[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0) + question + b"".join(records)
