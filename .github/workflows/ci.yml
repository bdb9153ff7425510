# On each push and pull request: format, lints, docs, tests, the oldest compiler, and what a message costs in counts that
# repeat to the last digit. The same commands run locally; docs/TESTING.md and docs/MEASURING.md name them.
name: ci

on:
  push:
    branches: [main]
  pull_request:

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

permissions:
  contents: read

env:
  CARGO_TERM_COLOR: always

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: rustfmt, clippy
      - uses: Swatinem/rust-cache@v2
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run format scripts book packages lints no-default-features api-docs
      - uses: EmbarkStudios/cargo-deny-action@v2

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@nextest
      - run: .ci/run tests compat planted-and-ui
        env:
          NEXTEST_PROFILE: ci
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failed-runs
          # Event log, sequence diagram, packets and logs of each scenario that did not pass.
          path: |
            results/runs
            target/regatta
          if-no-files-found: ignore

  wire:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run wire

  aws-lc-rs:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@nextest
      - run: .ci/run aws-lc-rs

  without-udp:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run without-udp

  deploy:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run deploy

  peers-and-fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - run: .ci/run peers fuzz

  portable:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@nextest
      - run: .ci/run portable

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: rustfmt, clippy
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@nextest
      - run: ulimit -n 4096 && .ci/run lints portable first-service

  oldest-compiler:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      # `rust-version` of Cargo.toml.
      - uses: dtolnay/rust-toolchain@1.94
      - uses: Swatinem/rust-cache@v2
      - run: cargo check --workspace --all-targets --locked

  # Blocks: allocations, datagrams, bytes, socket calls and latency under load against results/exact, instructions against the base.
  # The paired tier needs a quiet machine; on a shared one it says so instead of guessing.
  gate:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
        with:
          cache-directories: target/gate
      - run: sudo apt-get update && sudo apt-get install --no-install-recommends -y valgrind strace
      - run: cargo build --release --locked -p regatta-cli
      - name: exact values, and instructions against the base
        run: >
          target/release/regatta gate --base "$BASE" --tiers exact,counts
          --markdown gate.md --html gate.html --junit gate.xml --json gate.json
        env:
          BASE: ${{ github.event.pull_request.base.sha }}
      - name: both builds in the same blocks
        # 2 is `inconclusive`: a restless machine is no reason to hold a change up, a regression (3) is.
        run: |
          target/release/regatta gate --base "$BASE" --tiers paired \
            --markdown paired.md --html paired.html --junit paired.xml --json paired.json || [ $? -eq 2 ]
        env:
          BASE: ${{ github.event.pull_request.base.sha }}
      - if: always()
        run: cat gate.md paired.md >> "$GITHUB_STEP_SUMMARY" || true
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: gate
          path: |
            gate.*
            paired.*
          if-no-files-found: ignore
