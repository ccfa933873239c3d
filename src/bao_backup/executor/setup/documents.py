"""Reads the cluster documents of a host or a safe."""

from pathlib import Path

from bao_backup.adapters.documents import read_documents
from bao_backup.core.documents.cluster import CLUSTER_KIND, OpenBaoCluster, parse_cluster


def read_clusters(file: Path) -> dict[str, OpenBaoCluster]:
    """Return the file's clusters by NAMESPACE/NAME. Raises ConfigurationError if one is invalid."""
    contents = (entry.content for entry in read_documents(file) if entry.content.get("kind") == CLUSTER_KIND)
    clusters = (parse_cluster(content, strict=False) for content in contents)
    return {f"{cluster.metadata.namespace}/{cluster.metadata.name}": cluster for cluster in clusters}
