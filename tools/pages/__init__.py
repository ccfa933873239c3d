"""The generators of pages. `make manifests` runs them."""
