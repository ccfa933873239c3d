"""Errors of the Kubernetes API. Executors never need them.

The whole error hierarchy is shown in `__init__.py`.
"""

from bao_backup.core.errors.configuration import ConfigurationError


class KubernetesError(ConfigurationError):
    """A Kubernetes API request failed. Raised directly for temporary failures (5xx, throttling)."""

    reason = "KubernetesFailed"
    default_hint = "check the API server; a manager retries on its own, but a command must be run again"
    transient = True


class KubernetesUnreachableError(KubernetesError):
    """The connection to the API server failed or timed out."""

    reason = "KubernetesUnreachable"
    default_hint = "check that the API server is running, and the server address and CA in the kubeconfig"


class KubernetesDeniedError(KubernetesError):
    """The API server does not accept our identity, or denies the request."""

    reason = "KubernetesDenied"
    default_hint = "check the ServiceAccount's Role, the quotas and the admission policies"
    transient = False


class KubernetesTerminatingError(KubernetesDeniedError):
    """The namespace is being deleted, so nothing can be created in it."""

    reason = "NamespaceTerminating"
    default_hint = (
        "if the namespace is being deleted on purpose, no action is needed; its backups stay in the store"
    )


class KubernetesRefusedError(KubernetesError):
    """The API server refuses the object as invalid."""

    reason = "KubernetesRefused"
    default_hint = "correct the field that the API server rejected"
    transient = False


class KubernetesConflictError(KubernetesError):
    """The object exists already, or somebody else changed it."""

    reason = "KubernetesConflict"
    default_hint = "read the object again and retry the change"


class KubernetesMissingError(KubernetesError):
    """The object, or its kind, does not exist."""

    reason = "KubernetesMissing"
    default_hint = "check the name and the namespace, and that the CRDs are installed"
    transient = False
