# Before the first push, run `regatta gate --accept` on x86-64 Linux, as this job is, and commit Cargo.lock and results/exact.
name: ci

on: [push, pull_request]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 2
      # Another compiler may allocate differently, so name the one with which the gate's values were accepted.
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@nextest
      # The runner must be able to reach this source, as it must for the dependencies in Cargo.toml.
      - run: |
          cargo install --locked {{install}}
      - run: cargo nextest run --locked
      - run: regatta explore --seeds 0..50
      - run: regatta gate
      # Instructions are compared with another build. For a pull request, `HEAD^` is the branch that it goes into.
      - if: github.event_name == 'pull_request'
        run: |
          sudo apt-get update && sudo apt-get install -y valgrind
          regatta gate --tiers counts --base HEAD^
