"""Errors of the harness itself, never of the tested code."""

from __future__ import annotations


class HarnessError(RuntimeError):
    """A server could not be built, started, reached or asked."""


class RequestError(HarnessError):
    """A server did not answer a request, or refused it. Inside a wait, that means "not yet"."""
