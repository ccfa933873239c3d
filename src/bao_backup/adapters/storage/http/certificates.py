"""Why a store's certificate is rejected, and what to do: for obstore's requests, and for our own."""

from typing import NamedTuple

from bao_backup.core.errors.storage import StorageUntrustedError


class Problem(NamedTuple):
    """What is wrong with a certificate. `why` continues "the certificate"."""

    why: str
    hint: str = StorageUntrustedError.default_hint


_NAME_OPTION = "-addext subjectAltName=DNS:HOST (or IP:ADDRESS)"

OTHER = Problem("failed verification")
UNKNOWN_CA = Problem("is self-signed, or signed by an unknown CA")
OTHER_KEY = Problem("is not signed by the trusted CA of that name, which may be an outdated copy")
#: The default of `openssl req -x509`. OpenSSL accepts it from a server, but obstore does not.
MARKED_AS_CA = Problem(
    "is marked as a CA (CA:TRUE), which is not accepted from a store even if it is trusted",
    f"reissue it, giving openssl req -addext basicConstraints=critical,CA:FALSE {_NAME_OPTION}; "
    f"then {OTHER.hint}",
)
#: The default of `openssl x509 -req` before OpenSSL 3.2.
VERSION_1 = Problem(
    "is X.509 version 1, which has no subjectAltName",
    f"reissue it, giving openssl req {_NAME_OPTION}, and openssl x509 -copy_extensions copy",
)
WRONG_PURPOSE = Problem("is not a server certificate", "reissue it with extendedKeyUsage=serverAuth")
WRONG_NAME = Problem(
    "does not match the host name",
    "use a host name that matches its subjectAltName (the common name does not count), or reissue it, "
    f"giving openssl req {_NAME_OPTION}",
)
EXPIRED = Problem("has expired", "renew the store's certificate or its CA, and check this machine's clock")
NOT_YET_VALID = Problem("is not valid yet", "check this machine's clock")

#: By OpenSSL's X509_V_ERR_* numbers (x509_vfy.h).
BY_VERIFY_CODE = {
    7: OTHER_KEY,
    9: NOT_YET_VALID,
    10: EXPIRED,
    **dict.fromkeys((18, 19, 20, 21), UNKNOWN_CA),
    26: WRONG_PURPOSE,
    **dict.fromkeys((62, 64), WRONG_NAME),
}
