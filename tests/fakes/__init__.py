"""In-memory implementations of a store, a server and a runtime, with faults on demand.

They keep the promises of their ports and pass the same contract tests as the real ones. They use no socket
and no file, and never replay recorded answers. Start with `store`.
"""
