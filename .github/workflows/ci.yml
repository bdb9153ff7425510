# The steps of .ci/list that run for every change.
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

jobs:
  steps:
    uses: ./.github/workflows/steps.yml
    with:
      classes: change
