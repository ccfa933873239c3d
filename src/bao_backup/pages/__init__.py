"""HTML for people: the managers' status page, and the parts that the report shares with it.

Nothing here decides what is healthy, sends a request, or writes markup outside `templates`. Start at
`status.py`.
"""
