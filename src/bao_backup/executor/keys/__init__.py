"""Gets a backup's keys from files, key services or prompts, and unseals it. Start with `source`."""
