"""Decides which backups to keep, and what holds retention back."""
