# Every step of .ci/list. Start it by hand for the commit that is to be released.
name: release

on: workflow_dispatch

permissions:
  contents: read

jobs:
  steps:
    uses: ./.github/workflows/steps.yml
    with:
      classes: change daily release
