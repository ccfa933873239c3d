"""The commands for secondary targets."""
