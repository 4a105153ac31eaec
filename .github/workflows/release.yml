name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  TAG: ${{ github.ref_name }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      # The script builds with the LTS release, and also runs the packages on this oldest supported one.
      - uses: actions/setup-node@v7
        with:
          node-version: 20
      - run: .ci/release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: release

  # This job alone may write to the repository, and it runs no code of a dependency.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
      - run: gh release create "$TAG" ./* --verify-tag --notes 'Before you upgrade, read CHANGELOG.md.'
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
