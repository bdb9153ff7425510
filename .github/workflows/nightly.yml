# The daily steps of .ci/list.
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
  steps:
    uses: ./.github/workflows/steps.yml
    with:
      classes: daily

  # Each self-test of the gate adds its decisions to those in results/self-test, also if another step has failed.
  keep-self-test:
    needs: steps
    if: ${{ !cancelled() && github.ref == 'refs/heads/main' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          ref: main
      - uses: actions/download-artifact@v4
        with:
          name: measure
          path: ${{ runner.temp }}/measure
      - run: |
          cp "$RUNNER_TEMP"/measure/results/self-test/* results/self-test
          git add results/self-test
          git -c user.name=github-actions -c user.email=github-actions@users.noreply.github.com \
            commit -m "Keep the gate's self-test of ${GITHUB_SHA:0:8}"
          git push
