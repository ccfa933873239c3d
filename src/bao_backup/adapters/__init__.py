"""The implementations of the ports: object stores, OpenBao, Kubernetes, receivers and the local machine.

Adapters never decide what to back up or keep, and never import one another. They translate third-party
exceptions, so only those of `core.errors` leave an adapter. Start with `storage` or `openbao`.
"""
