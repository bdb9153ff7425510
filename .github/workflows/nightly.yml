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
