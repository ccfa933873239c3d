"""The building blocks of documents: fields, rules, and a parser that reports all invalid fields together.

Defines no concrete document. The CRDs are generated from the same declarations. Start with `part`.
"""
