"""Gets the keys of a backup from files, key services or people, and opens it. Start with `source`."""
