name: test-all

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
  workflow_call: # before a release

permissions:
  contents: read

jobs:
  test-all:
    name: make test-all
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # No cache: this run also shows that every server can still be installed.
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version-file: .python-version
      # Ubuntu restricts user namespaces, which drills and several tests need.
      - run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run test-all
