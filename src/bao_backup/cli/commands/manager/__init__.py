"""The commands that query a manager: `status`, `health`, `trigger` and `check --kubernetes`.

The manager may be on this machine or on Kubernetes; `health` can also check the targets directly. No command
here takes a backup itself. Start with `status` and `trigger`.
"""
