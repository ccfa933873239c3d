"""The help of commands: one screen for `-h`, and everything for `--help`. Start with `screens`."""
