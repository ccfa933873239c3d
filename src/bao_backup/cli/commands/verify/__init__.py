"""The commands that read and verify whole backups."""
