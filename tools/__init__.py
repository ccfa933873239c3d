"""Programs for contributors, which the Makefile runs: generators, the watcher and the installer."""

from pathlib import Path

ROOT = Path(__file__).parents[1]
