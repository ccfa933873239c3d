"""Implements the ports `Runtime` and `RestoreRuntime` with Kubernetes custom resources and Jobs.

`manifests` and `job_outcome` are pure functions over JSON objects; only `api` talks to the API server. This
package never handles storage keys or the contents of Secrets, calls OpenBao, or decides when to back up.
Start with `runtime`.
"""
