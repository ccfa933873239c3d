"""The generators of reference pages. `make manifests` runs them."""
