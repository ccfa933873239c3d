"""`spec.connection`: the servers of a cluster without an operator, and the CA to trust."""

from collections.abc import Iterable
from typing import Annotated, ClassVar

from msgspec import Meta

from bao_backup.core.documents.schema.checks import (
    TextRule,
    check_folder,
    check_host,
    check_object_name,
    check_secret_key,
)
from bao_backup.core.documents.schema.part import DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import ExactlyOne, IsSet, Rule, only_if
from bao_backup.core.plain_http import EXPECTED_HTTPS, is_remote_plain_http
from bao_backup.core.server.connection import (
    PATH_PREFIX_PATTERN,
    Endpoint,
    parse_address,
    parse_endpoints,
    plain_http_warnings,
)

_SCHEME_PATTERN = r"[hH][tT][tT][pP][sS]?"
check_address = TextRule(
    expected=(
        'expected a URL like "https://host:8200" (without user name or query) or "unix:///run/openbao.sock"'
    ),
    pattern=rf" *{_SCHEME_PATTERN}://[^/?#@]+{PATH_PREFIX_PATTERN}\??#?|unix:///.*[^/]",
    check=parse_address,
    may_quote=False,
)


class ServiceName(DocumentPart, frozen=True, kw_only=True):
    """A Kubernetes Service in front of all the servers."""

    name: Annotated[str, Meta(min_length=1), with_rule(check_object_name, "Name of the Service.")]
    namespace: Annotated[
        str, with_rule(check_object_name, "Namespace of the Service. Default: the document's namespace.")
    ] = ""
    port: Annotated[int, Meta(ge=1, le=65535, description="Port of the API.")] = 8200


class CaSecret(DocumentPart, frozen=True, kw_only=True):
    """A Secret that holds a CA."""

    name: Annotated[str, Meta(min_length=1), with_rule(check_object_name, "Name of the Secret.")]
    key: Annotated[
        str,
        Meta(min_length=1, max_length=253),
        with_rule(check_secret_key, "Key that holds the CA certificate, in PEM format."),
    ] = "ca.crt"


class ClientCertificateSecret(DocumentPart, frozen=True, kw_only=True):
    """A Secret of the type kubernetes.io/tls."""

    name: Annotated[str, Meta(min_length=1), with_rule(check_object_name, "Name of the Secret.")]


class ConnectionSpec(DocumentPart, frozen=True, kw_only=True):
    """The location of the servers: either addresses or a Service."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("", ExactlyOne(("addresses", "service")), "expected either addresses or service"),
        only_if("caFile", ~IsSet("caSecretRef"), "expected either caSecretRef or caFile"),
        only_if(
            "clientCertFile",
            ~IsSet("clientCertSecretRef") & IsSet("clientKeyFile"),
            "expected clientKeyFile to be set too, and clientCertSecretRef to be unset",
        ),
        only_if("clientKeyFile", IsSet("clientCertFile"), "expected clientCertFile to be set too"),
    )

    addresses: Annotated[
        tuple[
            Annotated[str, Meta(min_length=1, max_length=512), with_rule(check_address, "https://host:port")],
            ...,
        ],
        Meta(
            max_length=100,
            description=(
                "URLs of the servers or of a load balancer, with a path if a proxy needs one. A host name "
                "stands for all addresses that it resolves to. Outside Kubernetes, unix:///PATH selects a "
                "Unix socket."
            ),
        ),
    ] = ()
    service: Annotated[ServiceName | None, Meta(description="Service in front of the servers.")] = None
    server_name: Annotated[
        str,
        Meta(max_length=253),
        with_rule(
            check_host, "Name to verify the server certificates against. Default: the host of the address."
        ),
    ] = ""
    ca_secret_ref: Annotated[
        CaSecret | None, Meta(description="Secret with the CA to trust. Default: the system's CAs.")
    ] = None
    ca_file: Annotated[
        str,
        Meta(max_length=4096),
        with_rule(check_folder, "Outside Kubernetes: the CA certificate file, instead of caSecretRef."),
    ] = ""
    client_cert_secret_ref: Annotated[
        ClientCertificateSecret | None,
        Meta(description="Secret with tls.crt and tls.key, for servers that require a client certificate."),
    ] = None
    client_cert_file: Annotated[
        str,
        Meta(max_length=4096),
        with_rule(check_folder, "Outside Kubernetes: the client certificate file, in PEM format."),
    ] = ""
    client_key_file: Annotated[
        str,
        Meta(max_length=4096),
        with_rule(check_folder, "Outside Kubernetes: the key of clientCertFile, in PEM format."),
    ] = ""
    allow_insecure: Annotated[
        bool, Meta(description="Allow http addresses that are not on this machine.")
    ] = False

    @property
    def endpoints(self) -> tuple[Endpoint, ...]:
        """The parsed addresses, without duplicates.

        Raises ConfigurationError for an invalid address, and for plain HTTP that is not allowed.
        """
        return parse_endpoints(self.addresses, allow_insecure=self.allow_insecure)

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings to report with every run."""
        return plain_http_warnings(self.addresses, allow_insecure=self.allow_insecure)

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Yield rule violations, and a problem for plain HTTP that is not allowed.

        The HTTP check is not a rule, so the API server accepts the document and its status can show why it is
        invalid.
        """
        yield from super().find_problems()
        if not self.allow_insecure and any(is_remote_plain_http(address) for address in self.addresses):
            yield "addresses", EXPECTED_HTTPS
