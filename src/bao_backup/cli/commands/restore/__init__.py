"""The `restore` command: interactive, inside a Job, or through an OpenBaoRestore on Kubernetes.

Never overwrites a cluster without the consent of the user or a document. Start with `command`.
"""
