"""Reads stored backups, verifies them, and records damage."""
