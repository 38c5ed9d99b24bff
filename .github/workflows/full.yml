# All checks, before a release. They take longer than a job may, so start the workflow again: it continues after the sections
# that have passed for this commit.
name: full

on: workflow_dispatch

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install --profile minimal 1.85
      - uses: actions/cache/restore@v4
        with:
          path: .ci/passed
          key: passed-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: passed-${{ github.sha }}-
      - timeout-minutes: 335
        run: |
          sudo git config --system --add safe.directory "$PWD"
          sudo env "PATH=$PATH" "CARGO_HOME=$HOME/.cargo" "RUSTUP_HOME=$HOME/.rustup" .ci/run full
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: .ci/passed
          key: passed-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: passed-${{ github.run_attempt }}
          path: .ci/passed
          include-hidden-files: true
      # Fails if this machine had to leave a check out. Commit the record of that section from another one (docs/releasing.md).
      - run: sudo env "PATH=$PATH" .ci/run passed
