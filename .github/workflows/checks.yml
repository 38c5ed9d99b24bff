# The checks of each change. These workflows have passed actionlint, but have not run on GitHub yet.
name: checks

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: true

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          # .ci/documented takes its programs from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN"
      # As root, the script installs what it needs, and the tests get network namespaces.
      - run: |
          sudo git config --system --add safe.directory "$PWD"
          sudo --preserve-env=RUSTUP_TOOLCHAIN env "PATH=$PATH" "CARGO_HOME=$HOME/.cargo" "RUSTUP_HOME=$HOME/.rustup" .ci/run

  other-systems:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN"
      - run: cargo test --locked --workspace --no-fail-fast
      - run: cargo test --locked --manifest-path tokio/Cargo.toml --workspace

  # The tests need Unix, so this only compiles.
  windows:
    runs-on: windows-2025
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN"
      - run: cargo check --locked -p bruit-cli
      - run: cargo check --locked --manifest-path tokio/Cargo.toml -p bruit-tokio --features testing
