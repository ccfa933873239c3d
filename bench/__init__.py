"""The benchmarks, most of which compare bao-backup with a peer in the same run. See `python -m bench`."""
