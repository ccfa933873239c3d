"""Takes one backup of one cluster, from the login to the receipt.

It never makes an unverified snapshot visible. Start with `run`. Pruning is in `flows.retention`.
"""
