# Runs .ci/run, with the groups of tests as parallel jobs (docs/internals/testing.md).
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.group }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # Some tests need root, mounts and network namespaces, and .ci/run installs Debian's packages.
    container:
      image: node:26-trixie
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        group: [smoke unit, slow-unit, simulation, component, system, external]
    steps:
      - uses: actions/checkout@v7
        with:
          # The old releases are built from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: matrix.group == 'external'
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - if: matrix.group == 'external'
        uses: actions/cache@v6
        with:
          path: ~/.cache/quorate
          key: quorate-${{ hashFiles('.ci/run', 'test/support/released-cache.ts') }}
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends iproute2 systemd
      - run: .ci/run ${{ matrix.group }}
