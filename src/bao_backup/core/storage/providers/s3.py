"""Amazon S3 and S3-compatible stores."""

from bao_backup.core.storage.providers.facts import ProviderFacts, StoreTraits

#: The region of a target that names none. The CRD writes it into documents.
DEFAULT_REGION = "us-east-1"

S3 = ProviderFacts(
    scheme="s3",
    url="s3://BUCKET/PREFIX",
    url_options={
        "endpoint": "endpoint",
        "region": "region",
        "roleArn": "roleArn",
        "stsEndpoint": "s3.stsEndpoint",
        "pathStyle": "usePathStyle",
        "insecureSkipVerify": "insecureSkipVerify",
        "allowInsecure": "allowInsecure",
    },
    exclusive_fields=("roleArn", "s3"),
    archive_classes=frozenset({"GLACIER", "DEEP_ARCHIVE"}),
    credentials={
        "accessKeyId": ("accessKeyId", "AWS_ACCESS_KEY_ID", "ACCESS_KEY_ID", "rootUser"),
        "secretAccessKey": ("secretAccessKey", "AWS_SECRET_ACCESS_KEY", "ACCESS_SECRET_KEY", "rootPassword"),
        "sessionToken": ("sessionToken", "AWS_SESSION_TOKEN"),
        "roleTokenFile": ("AWS_WEB_IDENTITY_TOKEN_FILE",),
        "region": ("region", "AWS_REGION", "AWS_DEFAULT_REGION"),
    },
    prompted_credentials=("accessKeyId", "secretAccessKey"),
    variables=("AWS_*",),
    # The instance metadata service and the EKS Pod Identity agent, over IPv4 and IPv6.
    metadata_services=(
        ("169.254.169.254", 80),
        ("169.254.170.23", 80),
        ("fd00:ec2::254", 80),
        ("fd00:ec2::23", 80),
    ),
    login_method="aws",
    identity_annotations=("eks.amazonaws.com/role-arn",),
    traits=StoreTraits(parts=True),
)
