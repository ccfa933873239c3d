"""Errors of the harness itself, never of the code under test."""


class HarnessError(RuntimeError):
    """A server could not be built, started, reached or queried."""


class RequestError(HarnessError):
    """A server did not respond to a request, or rejected it. `wait_until` treats this as "not yet"."""
