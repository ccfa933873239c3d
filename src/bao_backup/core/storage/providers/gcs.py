"""Google Cloud Storage."""

from bao_backup.core.storage.providers.facts import ProviderFacts, StoreTraits

GCS = ProviderFacts(
    scheme="gs",
    url="gs://BUCKET/PREFIX",
    url_options={
        "endpoint": "endpoint",
        "insecureSkipVerify": "insecureSkipVerify",
        "allowInsecure": "allowInsecure",
    },
    exclusive_fields=("gcs",),
    unsupported_fields={"tags": "Google Cloud Storage has no object tags; use metadata"},
    credentials={"credentials.json": ("credentials.json",)},
    variables=("GOOGLE_*", "GCE_METADATA_HOST"),
    # The metadata server of Compute Engine, and that of GKE's nodes.
    metadata_services=(("169.254.169.254", 80), ("169.254.169.252", 988)),
    login_method="gcp",
    identity_annotations=("iam.gke.io/gcp-service-account",),
    # Unfinished resumable uploads are invisible, and Google removes them after a week.
    traits=StoreTraits(sweeps=False, lock_blocks_deletion=True, exempts_by_hold=True),
)
