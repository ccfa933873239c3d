# The checks of `make lint`, on each commit, with the tools that requirements/dev.lock pins: nothing else
# is downloaded. Needs `make .venv/.installed` once, and `pre-commit install`. CONTRIBUTING.md says more.
default_install_hook_types: [pre-commit]
repos:
  - repo: local
    hooks:
      - id: pip-check
        name: pip check
        language: system
        entry: .venv/bin/pip check --disable-pip-version-check
        files: ^(requirements/|pyproject\.toml$)
        pass_filenames: false
      - id: ruff-check
        name: ruff check
        language: system
        entry: .venv/bin/ruff check --force-exclude
        types_or: [python, pyi]
      - id: ruff-format
        name: ruff format
        language: system
        entry: .venv/bin/ruff format --force-exclude
        types_or: [python, pyi]
      - id: mypy
        name: mypy
        language: system
        entry: .venv/bin/mypy
        types_or: [python, pyi]
        pass_filenames: false
      - id: import-linter
        name: import-linter
        language: system
        entry: .venv/bin/lint-imports
        files: ^(src/|pyproject\.toml$)
        pass_filenames: false
      - id: zizmor
        name: zizmor
        language: system
        entry: .venv/bin/zizmor --offline --quiet .github
        pass_filenames: false
        files: ^\.github/
      - id: project
        name: pages, decisions and news fragments
        language: system
        entry: .venv/bin/pytest -q tests/project
        pass_filenames: false
        files: (\.md|\.ya?ml|\.json|\.py)$
