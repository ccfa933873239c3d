"""The procedures of the executor and the manager, step by step.

Flows only use ports. They never import an adapter, and never name a vendor. Start with `backup`.
"""
