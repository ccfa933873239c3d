"""Builds, starts, disrupts and stops real servers for the tests, the benchmarks and the demo."""
