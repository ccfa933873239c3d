"""`bao-backup secrets` and its subcommands."""
