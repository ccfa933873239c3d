"""In-memory implementations of a store, a server and a runtime, with faults on demand.

They honour the contracts of their ports, and pass the same contract tests as the real adapters. They use no
sockets or files, and never replay recorded responses. Start reading at `store`.
"""
