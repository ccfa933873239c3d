"""Cloud key services: each decrypts the data key in a seal blob, using its vendor's library.

Credentials are the vendor's usual ones, from the environment. The key is the one that the user names, never
the one that the blob names: otherwise an archive that an attacker sealed with their own key would count as
genuine.
"""

import importlib
import logging
import os
import re
from base64 import urlsafe_b64decode
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import cache, partial
from types import ModuleType
from typing import Any

from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError, HTTPClientError, NoRegionError, SSLError
from botocore.exceptions import ConnectionError as AwsConnectionError
from botocore.session import Session

from bao_backup.core.barrier.seal_key import Unwrap
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import (
    SHARED_IDENTITY_WARNING,
    ExtraMissingError,
    KeyServiceError,
    missing_extra_hint,
)
from bao_backup.core.snapshot.seal_blob import SealBlob
from bao_backup.net.botocore_logs import hide_botocore_logs
from bao_backup.net.proxy import proxy_for

_DENIED_HINT = (
    "check that the key exists and is enabled, and that the identity has the permission {permission} on it; "
    + SHARED_IDENTITY_WARNING
)
_AWS_DENIED_HINT = _DENIED_HINT.format(permission="kms:Decrypt")
_GOOGLE_DENIED_HINT = _DENIED_HINT.format(permission="cloudkms.cryptoKeyVersions.useToDecrypt")
_AZURE_DENIED_HINT = _DENIED_HINT.format(permission="unwrapKey")
_LOGIN_HINT = (
    "use your own cloud login, or give the machine an identity; keep the store's keys out of the "
    "environment, where they override both; on Kubernetes, set the target's workloadIdentity: the target's "
    "Secret is not used for the key service"
)
_UNAVAILABLE_HINT = (
    "check the key service's address, and that the service is up; on Kubernetes, a drill may need "
    "spec.network.egressRules to reach it"
)
#: The error codes of AWS KMS, and of the token service that botocore logs in to -> their hints.
_AWS_HINTS = {
    "AccessDeniedException": _AWS_DENIED_HINT,
    "DisabledException": _AWS_DENIED_HINT,
    "KMSInvalidStateException": _AWS_DENIED_HINT,
    "NotFoundException": _AWS_DENIED_HINT,
    "AccessDenied": _LOGIN_HINT,
    "ExpiredTokenException": _LOGIN_HINT,
    "InvalidIdentityToken": _LOGIN_HINT,
    "InvalidSignatureException": _LOGIN_HINT,
    "UnrecognizedClientException": _LOGIN_HINT,
}
#: AWS's error codes for a data key that was not encrypted with the given key.
_AWS_WRONG_KEY_CODES = {"InvalidCiphertextException", "IncorrectKeyException"}
_ARN = re.compile(r"arn:[\w-]+:kms:([\w-]+):")
_GOOGLE_KEY_NAME = re.compile(r"projects/[^/]+/locations/[^/]+/keyRings/[^/]+/cryptoKeys/[^/]+")
#: An Azure key, with or without its version.
_AZURE_KEY_URL = re.compile(r"(https://[\w.-]+(?::\d+)?/keys/[\w-]+)(?:/\w*)?", re.ASCII)
_AZURE_VERSION = re.compile(r"\w+", re.ASCII)
_BASE64_URL = re.compile(rb"[\w-]+")
#: Azure's HTTP statuses for a key that does not decrypt the data key, and for an unknown key version.
_AZURE_WRONG_KEY_STATUSES = {400, 404}
#: Timeouts to connect and to respond, in seconds. The library's defaults are five minutes each.
_AZURE_LIMITS = {"connection_timeout": 10, "read_timeout": 30, "retry_total": 2}


def open_aws(key_id: str, endpoint: str) -> Unwrap:
    """Return a function that decrypts a seal blob's data key with an AWS KMS key.

    The region comes from the key's ARN, or else from the environment. An empty `endpoint` selects AWS's own.
    """

    @cache  # one session, and so one login, for all backups
    def connect() -> Any:
        arn = _ARN.match(key_id)
        # botocore reads only AWS_DEFAULT_REGION. AWS's other tools prefer this variable.
        region = arn[1] if arn else os.environ.get("AWS_REGION", "").strip() or None
        session = Session()
        create_client = partial(session.create_client, "kms", region, endpoint_url=endpoint or None)
        proxy = proxy_for(create_client().meta.endpoint_url)
        proxies = dict.fromkeys(("http", "https"), proxy.url) if proxy else {}
        return create_client(config=Config(proxies=proxies))

    @hide_botocore_logs()
    def unwrap(blob: SealBlob) -> bytes | None:
        doing = f"decrypt with the AWS KMS key {key_id}"
        try:
            key: bytes = connect().decrypt(KeyId=key_id, CiphertextBlob=blob.wrapped_key)["Plaintext"]
        except ClientError as error:
            code = str(error.response.get("Error", {}).get("Code", ""))
            if code in _AWS_WRONG_KEY_CODES:
                return None
            hint = _AWS_HINTS.get(code, _UNAVAILABLE_HINT)
            raise KeyServiceError(doing, f"AWS KMS returned {code}", hint=hint) from None
        except NoRegionError:
            raise KeyServiceError(
                doing, "the key's region is unknown", hint="set AWS_REGION, or specify the key by its ARN"
            ) from None
        except SSLError as error:
            hint = "if AWS_CA_BUNDLE is set, it must contain the key service's CA, too, or be unset"
            raise _request_error(doing, error, hint) from None
        except (AwsConnectionError, HTTPClientError) as error:
            raise _request_error(doing, error, _UNAVAILABLE_HINT) from None
        except (BotoCoreError, OSError) as error:  # no credentials, a broken profile, a missing token file
            raise _request_error(doing, error, _LOGIN_HINT) from None
        return key

    return unwrap


def open_google(key_id: str, endpoint: str) -> Unwrap:
    """Return a function that decrypts a seal blob's data key with a Google Cloud KMS key.

    `key_id` is the key's full resource name.
    """
    # The service finds the version by itself.
    name = key_id.partition("/cryptoKeyVersions/")[0]
    if not _GOOGLE_KEY_NAME.fullmatch(name):
        why = "the key must have the form projects/PROJECT/locations/REGION/keyRings/RING/cryptoKeys/KEY"
        hint = "build the name from project, region, key_ring and crypto_key in your servers' seal block"
        raise ConfigurationError("open the backup's seal with Google Cloud KMS", why, hint=hint)
    kms = _import_extra("google.cloud.kms", "gcp")
    errors = _import_extra("google.api_core.exceptions", "gcp")
    auth_errors = _import_extra("google.auth.exceptions", "gcp")

    def unwrap(blob: SealBlob) -> bytes | None:
        doing = f"decrypt with the Google Cloud KMS key {name}"
        options = {"api_endpoint": endpoint} if endpoint else None
        try:
            with _guard_requests():
                client = kms.KeyManagementServiceClient(transport="rest", client_options=options)
                key: bytes = client.decrypt(request={"name": name, "ciphertext": blob.wrapped_key}).plaintext
        except errors.BadRequest as error:
            # The REST transport raises BadRequest both for a wrong key and for an unusable key version.
            if _google_status(error.response) != "FAILED_PRECONDITION":
                return None
            why = "the key version is disabled, destroyed or unavailable (FAILED_PRECONDITION)"
            hint = "find the version with gcloud kms keys versions list, and enable or restore it"
            raise KeyServiceError(doing, why, hint=hint) from None
        except (errors.Forbidden, errors.NotFound) as error:
            raise _request_error(doing, error, _GOOGLE_DENIED_HINT) from None
        except (errors.Unauthorized, auth_errors.GoogleAuthError) as error:
            raise _request_error(doing, error, _LOGIN_HINT) from None
        except (errors.GoogleAPIError, OSError) as error:
            raise _request_error(doing, error, _UNAVAILABLE_HINT) from None
        return key

    return unwrap


def _google_status(response: Any) -> str:
    """Return the status name in an error response of Google's API, or "" if there is none."""
    try:
        return str(response.json()["error"]["status"])
    except AttributeError, LookupError, TypeError, ValueError:
        return ""


def open_azure(key_id: str, endpoint: str) -> Unwrap:
    """Return a function that decrypts a seal blob's data key with Azure Key Vault or Managed HSM.

    `key_id` is the key's URL. It contains the service's address, so `endpoint` must be empty.
    """
    doing = "open the backup's seal with Azure Key Vault"
    match = _AZURE_KEY_URL.fullmatch(key_id)
    if match is None:
        why = "the key must be a URL of the form https://VAULT.vault.azure.net/keys/KEY"
        hint = "build the URL from vault_name and key_name in your servers' seal block"
        raise ConfigurationError(doing, why, hint=hint)
    if endpoint:
        why = "--kms-endpoint does not apply to Azure: the key URL contains the address"
        raise ConfigurationError(doing, why, hint="remove --kms-endpoint")
    crypto = _import_extra("azure.keyvault.keys.crypto", "azure")
    identity = _import_extra("azure.identity", "azure")
    errors = _import_extra("azure.core.exceptions", "azure")
    # Without a handler, the library's warnings would clutter standard error.
    logging.getLogger("azure").addHandler(logging.NullHandler())
    doing = f"decrypt with the Azure key {match[1]}"

    def unwrap(blob: SealBlob) -> bytes | None:
        # Only the key's version is taken from the blob: everything else could select another key.
        if not _AZURE_VERSION.fullmatch(blob.key_id):
            return None
        version_url = f"{match[1]}/{blob.key_id}"
        try:
            with (
                _guard_requests(),
                identity.DefaultAzureCredential() as credential,
                crypto.CryptographyClient(version_url, credential, **_AZURE_LIMITS) as client,
            ):
                key: bytes = client.unwrap_key("RSA-OAEP-256", _decode_azure_key(blob.wrapped_key)).key
        except errors.ClientAuthenticationError:
            why = "Azure rejected the credentials from the environment, or none were found"
            raise KeyServiceError(doing, why, hint=_LOGIN_HINT) from None
        except errors.HttpResponseError as error:
            if error.status_code in _AZURE_WRONG_KEY_STATUSES:
                return None
            hint = _AZURE_DENIED_HINT if error.status_code == 403 else _UNAVAILABLE_HINT
            raise KeyServiceError(doing, f"Azure Key Vault returned {error.status_code}", hint=hint) from None
        except (errors.AzureError, OSError, ValueError) as error:
            raise _request_error(doing, error, _UNAVAILABLE_HINT) from None
        return key

    return unwrap


def _decode_azure_key(stored: bytes) -> bytes:
    """Return the encrypted data key as bytes. Older servers stored it as base64url text."""
    if not _BASE64_URL.fullmatch(stored):
        return stored
    return urlsafe_b64decode(stored + b"=" * (-len(stored) % 4))


def _request_error(doing: str, error: Exception, hint: str) -> KeyServiceError:
    """Wrap a library's error. Only its type is named, because its text may quote a variable's value."""
    why = f"the request to the key service failed ({type(error).__name__})"
    return KeyServiceError(doing, why, hint=hint)


def _guard_requests() -> AbstractContextManager[object]:
    """Return a context that applies bao-backup's network rules to a vendor library's HTTP requests."""
    from bao_backup.net.library_guard import enforce_network_rules  # noqa: PLC0415 - it loads requests

    return enforce_network_rules(_AZURE_LIMITS["read_timeout"])


def _import_extra(module: str, extra: str) -> ModuleType:
    try:
        return importlib.import_module(module)
    except ImportError:
        hint = missing_extra_hint(extra)
        why = f"the library {module} is not installed"
        raise ExtraMissingError("open the backup's seal", why, hint=hint) from None


#: Seal type -> the function that opens its key service, from key and endpoint ("": the vendor's own).
KEY_SERVICES: dict[str, Callable[[str, str], Unwrap]] = {
    "awskms": open_aws,
    "gcpckms": open_google,
    "azurekeyvault": open_azure,
}
