# Runs the steps that .ci/list has for some classes. The other workflows only say when, and for which classes.
name: steps

on:
  workflow_call:
    inputs:
      classes:
        description: change, daily or release, separated by spaces
        type: string
        required: true

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          read -ra classes <<<"$CLASSES"
          jobs=$(.ci/run --jobs "${classes[@]}")
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"
        env:
          CLASSES: ${{ inputs.classes }}

  run:
    needs: list
    name: ${{ matrix.job.name }}
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ${{ matrix.job.system == 'Darwin' && 'macos-15' || 'ubuntu-24.04' }}
    # The steps of a change have 90 minutes. The others have nearly all that GitHub allows a job.
    timeout-minutes: ${{ matrix.job.name == 'change' && 90 || 350 }}
    env:
      CARGO_TERM_COLOR: always
      NEXTEST_PROFILE: ci
    steps:
      # The checks of compatibility and the gate build earlier revisions.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      # A later compiler has new warnings, which are errors here, and may allocate other than results/exact says.
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: 1.95.0
          components: rustfmt, clippy
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.job.name }}
      - name: remove the folders of tools that the cache has emptied, so that the steps install them again
        run: mkdir -p target && find target -mindepth 1 -type d -empty -delete
      - uses: taiki-e/install-action@nextest
      - uses: mamba-org/setup-micromamba@v2
      - name: allow user namespaces, in which tests have their own mounts and networks
        if: matrix.job.system == 'Linux'
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0

      - run: |
          read -ra arguments <<<"$ARGUMENTS"
          .ci/run "${arguments[@]}"
        env:
          ARGUMENTS: ${{ matrix.job.arguments }}
          # Empty, unless this is a pull request.
          GATE_BASE: ${{ github.event.pull_request.base.sha }}

      - name: show the gate's reports
        if: ${{ !cancelled() && hashFiles('target/reports/*.md') != '' }}
        run: cat target/reports/*.md >>"$GITHUB_STEP_SUMMARY"
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.job.name }}
          # Reports and findings, what each failed scenario has left, and the built command.
          path: |
            results/runs
            target/archive
            target/compat/programs/**/target/regatta
            target/explored
            target/regatta
            target/reports
          if-no-files-found: ignore
