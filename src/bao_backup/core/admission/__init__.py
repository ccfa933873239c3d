"""Admission rules: the limits that the manager's installer sets on documents in Kubernetes.

Never queries a cluster, and never modifies a stored document. Start with `allowlist`; `violations` applies
it. The chart's admission policies enforce the same rules in CEL when a document is applied.
"""
