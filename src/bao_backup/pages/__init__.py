"""HTML pages: the managers' status page and the audit report.

Nothing here decides what is healthy, sends a request, or writes markup outside `templates`. Start with
`status`.
"""
