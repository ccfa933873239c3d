"""Azure Blob Storage."""

from bao_backup.core.storage.providers.facts import ProviderFacts, StoreTraits

AZURE = ProviderFacts(
    scheme="azure",
    url="azure://CONTAINER/PREFIX",
    url_options={
        "endpoint": "endpoint",
        "account": "azure.storageAccount",
        "insecureSkipVerify": "insecureSkipVerify",
        "allowInsecure": "allowInsecure",
    },
    exclusive_fields=("azure",),
    location_fields=("endpoint", "azure.storageAccount", "bucket"),
    archive_classes=frozenset({"Archive", "archive"}),
    credentials={
        "accountKey": ("accountKey", "AZURE_STORAGE_KEY"),
        "connectionString": ("connectionString", "AZURE_STORAGE_CONNECTION_STRING"),
        "sasToken": ("sasToken", "AZURE_STORAGE_SAS_TOKEN"),
        "clientId": ("clientId", "AZURE_CLIENT_ID"),
        "tenantId": ("tenantId", "AZURE_TENANT_ID"),
        "clientSecret": ("clientSecret", "AZURE_CLIENT_SECRET"),
    },
    prompted_credentials=("accountKey",),
    variables=("AZURE_*", "IDENTITY_*"),
    metadata_services=(("169.254.169.254", 80),),
    login_method="azure",
    identity_annotations=("azure.workload.identity/client-id", "azure.workload.identity/tenant-id"),
    # Azure drops the blocks of an unfinished upload after a week. It turns a backslash into a slash, and
    # drops dots at the end of a folder's name or a blob's (Azure Storage documentation, "Naming and
    # referencing containers, blobs, and metadata").
    traits=StoreTraits(
        parts=True,
        sweeps=False,
        aborts=False,
        altered_key_pattern=r"\\|\.(?:/|$)",
        lock_blocks_deletion=True,
        reports_lifecycle_rules=False,
    ),
)
