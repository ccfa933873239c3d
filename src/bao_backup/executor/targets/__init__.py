"""Opens the targets of a run, and chooses among them."""
