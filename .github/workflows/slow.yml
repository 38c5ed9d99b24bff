# The checks before a release: `.ci/slow`, in parts that fit the time limit of a job, and the advisories.
name: slow

on: workflow_dispatch

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  slow:
    strategy:
      fail-fast: false
      matrix:
        sections:
          - scripts zenoh dependencies c_header loom models lab histories
          - planted_bugs fuzz
          - full_size allocations trace instructions benches manifests monitoring browser packages wheel
          - static_lookup on_slurm on_kubernetes on_prometheus on_systemd
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN"
      - run: |
          sudo git config --system --add safe.directory "$PWD"
          sudo --preserve-env=RUSTUP_TOOLCHAIN env "PATH=$PATH" "CARGO_HOME=$HOME/.cargo" "RUSTUP_HOME=$HOME/.rustup" \
            .ci/slow ${{ matrix.sections }}

  # This needs the internet, for the database of RustSec.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN"
      - run: cargo install --locked cargo-deny
      - run: cargo deny --locked check advisories
