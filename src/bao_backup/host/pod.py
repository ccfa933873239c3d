"""Detects whether the process runs in a Kubernetes pod."""

import os


def is_in_pod() -> bool:
    """Return whether the variable is set that the kubelet gives to every container."""
    return "KUBERNETES_SERVICE_HOST" in os.environ
