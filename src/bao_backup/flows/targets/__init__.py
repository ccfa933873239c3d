"""Finds a backup among several targets, and copies backups between them."""
