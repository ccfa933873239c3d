"""A Kubernetes API client that handles objects as plain JSON.

Every failure is translated into a `BaoBackupError`. Never reads a Secret. Start with `client`.
"""
