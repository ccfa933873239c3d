"""The levels of verification, and which backups a scrub reads next."""
