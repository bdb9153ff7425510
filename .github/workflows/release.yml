# Every step of .ci/list, and then a draft of the release with the built command. Start it by hand for the commit that is to be released.
name: release

on: workflow_dispatch

permissions:
  contents: read

jobs:
  steps:
    uses: ./.github/workflows/steps.yml
    with:
      classes: change daily release

  draft:
    needs: steps
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      # The step `archive` has built and tested it.
      - uses: actions/download-artifact@v4
        with:
          name: archive
          path: built
      - run: |
          archive=$(find built -name 'regatta-*.tar.gz')
          version=$(basename "$archive" | cut -d - -f 2)
          gh release create "v$version" --draft --target "$GITHUB_SHA" --notes 'See CHANGELOG.md.' "$archive" "$archive.sha256"
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
