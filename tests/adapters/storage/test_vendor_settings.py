"""Each environment variable of the cloud SDKs is read by us, left to the SDK, or ignored for a reason.

The list comes from the SDKs themselves, so a release that adds a variable fails here until someone decides
how to treat it.
"""

import re
from fnmatch import fnmatchcase
from pathlib import Path

import pytest
from azure.identity._constants import EnvironmentVariables
from botocore.configprovider import BOTOCORE_DEFAUT_SESSION_VARIABLES
from botocore.session import Session
from botocore.utils import IMDSFetcher, resolve_imds_endpoint_mode
from google.auth import environment_vars

from bao_backup.adapters import storage
from bao_backup.adapters.storage.s3.endpoints import instance_metadata_url

#: Why the source does not read a variable -> patterns of names.
NOT_READ = {
    "the library reads it when we call it": (
        "IDENTITY_SERVER_THUMBPRINT IMDS_ENDPOINT MSI_* AZURE_REGIONAL_AUTHORITY_NAME "
        "AZURE_IDENTITY_DISABLE_MULTITENANTAUTH"
    ),
    "it steers a search for credentials, and we choose one source": (
        "GCE_METADATA_IP GCE_METADATA_DETECT_RETRIES NO_GCE_CHECK APPENGINE_RUNTIME"
    ),
    "the target sets timeouts, retries and checksums": (
        "*_TIMEOUT *_ATTEMPTS AWS_RETRY_MODE AWS_DEFAULTS_MODE BOTOCORE_TCP_* AWS_*_CHECKSUM_* *_COMPRESSION*"
    ),
    "the safe choice is the only one": (
        "AZURE_USERNAME AZURE_PASSWORD AWS_EC2_METADATA_V1_DISABLED AWS_STS_REGIONAL_ENDPOINTS"
    ),
    "client certificates, bound tokens and identity bindings are not supported": (
        "*_MTLS_* *_USE_CLIENT_CERTIFICATE *_CERTIFICATE_CONFIG* *_BOUNDARY_* *_BOUND_TOKEN "
        "*_TOKEN_SHARING_* AZURE_KUBERNETES_*"
    ),
    "it is about other services, or about the library itself": (
        "*_PROJECT AWS_CSM_* AWS_DATA_PATH AWS_SDK_UA_APP_ID AWS_ENDPOINT_DISCOVERY_ENABLED AWS_SIGV4A_* "
        "AWS_ACCOUNT_ID_ENDPOINT_MODE AWS_DISABLE_HOST_PREFIX_INJECTION AWS_AUTH_SCHEME_PREFERENCE "
        "AWS_S3_DISABLE_EXPRESS_SESSION_AUTH"
    ),
}


def of_vendors():
    """Yield the names of the environment variables that the Azure, Google and AWS libraries define."""
    for constants in (EnvironmentVariables, environment_vars):
        yield from (
            text for name, text in vars(constants).items() if name.isupper() and isinstance(text, str)
        )
    for _, named, *_ in BOTOCORE_DEFAUT_SESSION_VARIABLES.values():
        yield from [named] if isinstance(named, str) else named or ()


def test_each_cloud_sdk_variable_is_named_in_the_adapters_or_listed_with_a_reason():
    """The variables come from the Azure, Google and AWS libraries' own tables of environment variables.

    Each pattern in the list of reasons for not reading one must also still match a variable.
    """
    source = "".join(file.read_text() for file in Path(storage.__file__).parent.rglob("*.py"))
    unread = set(of_vendors()) - set(re.findall(r'"([A-Z][A-Z0-9_]+)"', source))
    patterns = " ".join(NOT_READ.values()).split()
    assert {name for name in unread if not any(fnmatchcase(name, each) for each in patterns)} == set()
    assert [each for each in patterns if not any(fnmatchcase(name, each) for name in unread)] == []


@pytest.mark.parametrize("endpoint", ["", "http://127.0.0.1:9/"])
@pytest.mark.parametrize("mode", ["", "IPv4", "IPv6"])
@pytest.mark.parametrize("older", ["", "true"])
def test_the_aws_metadata_url_matches_botocores_for_the_same_variables(
    endpoint, mode, older, monkeypatch, tmp_path
):
    """Both sides only compute the URL; no request is sent."""
    names = (
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE",
        "AWS_IMDS_USE_IPV6",
    )
    variables = {name: value for name, value in zip(names, (endpoint, mode, older), strict=True) if value}
    for name in (*names, "AWS_PROFILE"):
        monkeypatch.delenv(name, raising=False)
    for name, value in (variables | {"AWS_CONFIG_FILE": str(tmp_path / "none")}).items():
        monkeypatch.setenv(name, value)
    session = Session()
    config = {
        "ec2_metadata_service_endpoint": session.get_config_variable("ec2_metadata_service_endpoint"),
        "ec2_metadata_service_endpoint_mode": resolve_imds_endpoint_mode(session),
    }
    assert instance_metadata_url(variables) == IMDSFetcher(config=config).get_base_url().rstrip("/")
