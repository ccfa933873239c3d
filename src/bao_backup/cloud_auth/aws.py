"""The login fields for the `aws` auth method: a signed GetCallerIdentity request.

The server forwards it to AWS STS, whose response names the signer. Source: Vault documentation, "AWS auth
method (API)", login.
"""

import os
from base64 import b64encode
from collections.abc import Mapping
from functools import partial

import msgspec

from bao_backup.adapters.storage.credentials.cache import CredentialCache
from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.s3.endpoints import amazon_url
from bao_backup.adapters.storage.s3.identity import NO_CREDENTIALS_HINT, Keys, choose_identity
from bao_backup.adapters.storage.s3.settings import load_ca_certificates
from bao_backup.adapters.storage.s3.signature import SignableRequest, sign
from bao_backup.adapters.storage.s3.token_services import fetch_keys
from bao_backup.cloud_auth.hints import replace_hint
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.target import Target
from bao_backup.net.tls import create_tls_context

#: The signing region of the global STS endpoint.
GLOBAL_REGION = "us-east-1"
_FORM_CONTENT_TYPE = "application/x-www-form-urlencoded; charset=utf-8"
_REQUEST_BODY = b"Action=GetCallerIdentity&Version=2011-06-15"
_NO_IDENTITY_HINT = (
    "give the machine or the pod an identity (see workloadIdentity), or set AWS_ACCESS_KEY_ID and"
    " AWS_SECRET_ACCESS_KEY"
)


def prove_identity(auth: Auth, doing: str) -> Mapping[str, str]:
    """Return the login fields with a signed GetCallerIdentity request.

    The signature is valid for a few minutes, and permits nothing else. Raises StorageError if there are no
    keys, and ConfigurationError.
    """
    region = auth.region or GLOBAL_REGION
    # The server decides about FIPS: it sends the request to the endpoint that it is configured with.
    url = f"{amazon_url('sts', region, {})}/" if auth.region else "https://sts.amazonaws.com/"
    headers = {"content-type": _FORM_CONTENT_TYPE}
    if auth.audience:
        headers["x-vault-aws-iam-server-id"] = auth.audience
    signed_headers = sign(
        _fetch_ambient_keys(region, doing),
        SignableRequest("POST", url, _REQUEST_BODY, headers),
        region,
        "sts",
    )
    return {
        "iam_http_request_method": "POST",
        "iam_request_url": b64encode(url.encode()).decode(),
        "iam_request_body": b64encode(_REQUEST_BODY).decode(),
        "iam_request_headers": b64encode(msgspec.json.encode(signed_headers)).decode(),
    }


def _fetch_ambient_keys(region: str, doing: str) -> Keys:
    """Fetch the keys of the environment's identity. A store's credentials are never used."""
    translator = ErrorTranslator(doing)
    ca_certificates = load_ca_certificates({}, os.environ)
    context = RequestContext(doing, partial(create_tls_context, ca_certificates), translator)
    with replace_hint(NO_CREDENTIALS_HINT, _NO_IDENTITY_HINT):
        identity = choose_identity(Target(), {}, os.environ.get("AWS_REGION") or region, os.environ, doing)
        if isinstance(identity, Keys):
            return identity
        # The cache is only used for its retries.
        return CredentialCache(partial(fetch_keys, identity, context), translator).current().keys
