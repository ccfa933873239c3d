"""The documents that users write, `OpenBaoCluster` and `OpenBaoRestore`, and their status.

Parses a document into frozen structs, and reports all invalid fields together. Never opens a file, and never
holds a secret. Start with `cluster` and `restore`; the parser is in `schema.parsing`.
"""
