# Each night: the gate tests itself, benchmarks and long scenarios run, new seeds are explored, and the releases are checked in full.
name: nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

concurrency:
  group: nightly

permissions:
  contents: read

jobs:
  measure:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          ref: main
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: sudo apt-get update && sudo apt-get install --no-install-recommends -y valgrind strace
      - run: cargo build --release --locked -p regatta-cli
      - name: the gate's false-positive rate and sensitivity
        # 2 is inconclusive: too few decisions on a busy machine. A false positive is 1.
        run: target/release/regatta gate --self-test --html self-test.html --json self-test.json || [ $? -eq 2 ]
      - run: target/release/regatta bench --html bench.html --json bench.json
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: reports
          path: |
            *.html
            self-test.json
            bench.json
          if-no-files-found: ignore
      - name: keep the self-test
        run: |
          git add results/self-test
          git -c user.name=github-actions -c user.email=github-actions@users.noreply.github.com \
            commit -m "results: measured at $(git rev-parse --short HEAD)"
          git push

  unique:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run unique

  long-protocol:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run long-protocol

  docker-scenarios:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@nextest
      - run: .ci/run docker-scenarios

  cross:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - name: allow the user namespace in which QEMU is registered
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run cross-macos cross-arm

  histories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@nextest
      - uses: actions/checkout@v4
        with:
          repository: anishathalye/porcupine
          ref: 012101c81a146b6556b7cdfc5d31c16a914edef3
          path: target/porcupine
      - run: .ci/run histories

  explore:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: cargo build --profile sim --locked -p regatta-cli
      - name: the runtime, with new seeds
        run: target/sim/regatta explore --for 1h --report explored --json explored/runtime.json --junit explored/runtime.xml
      - name: the scenarios, with added faults
        if: ${{ !cancelled() }}
        run: target/sim/regatta explore scenarios --for 30m --report explored --json explored/scenarios.json --junit explored/scenarios.xml
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: explored
          path: explored
          if-no-files-found: ignore

  entities:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --release --locked -p regatta-entities --test simulated -- regatta explore tests/scenarios/entities --for 15m
      - run: cargo test --release --locked -p regatta-entities --test simulated -- regatta explore --for 15m
      - run: cargo test --release --locked -p regatta-entities --test entities -- --ignored
      - run: scripts/first-service --install

  install:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
      - run: .ci/run install

  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: clippy
      - run: .ci/run newest

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run kubernetes

  compatibility:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: scripts/compat --all
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: compatibility
          path: target/compat/**/*.log
          if-no-files-found: ignore

  peers:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - name: the tests that need zenoh and the remote actors of other systems
        run: cargo test --locked --no-default-features --features zenoh,remote-actors
        working-directory: benches/peers

  long-scenarios:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: cargo build --release --locked -p regatta-cli
      - name: everything, each in the world that its file lists first
        run: target/release/regatta run scenarios --long
      - name: in real time, with the figures as they stand
        run: |
          target/release/regatta run scenarios --long --world process || failed=1
          target/release/regatta run scenarios --long --world inproc || failed=1
          exit "${failed:-0}"
      - name: how soon a crash is seen, over fifty runs
        run: target/release/regatta run scenarios/crash/one-of-five.toml --world process --repeat 50 --verbose
      - name: long ones with many seeds
        run: |
          target/release/regatta run scenarios/detect/rolling-partitions.toml --world sim --long --seeds 0..200
          target/release/regatta run scenarios/detect/one-bad-node.toml --world sim --long --seeds 0..20
      - name: a crate outside of the workspace
        run: cargo test --locked
        working-directory: examples/own-cluster
      - run: target/release/regatta run scenarios --world sim --seeds 0..200
      - name: each seed repeats
        run: target/release/regatta run scenarios --long --world sim --seeds 0..20 --twice
      - name: engines alone, over chaos
        run: cargo test --release --locked -p regatta --test protocol chaos
        env:
          REGATTA_SEEDS: 200
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failed-runs
          path: results/runs
          if-no-files-found: ignore
