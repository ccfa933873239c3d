"""Collects the evidence for the report to an auditor."""
