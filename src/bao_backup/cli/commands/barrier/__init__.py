"""The commands `prove` and `reseal`, which decrypt a whole backup, and the listing of key generations."""
