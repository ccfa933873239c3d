"""The commands that keep or delete backups."""
