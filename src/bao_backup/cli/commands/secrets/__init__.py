"""`bao-backup secrets`, with one module for each subcommand. Start with `command`."""
