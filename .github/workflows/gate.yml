# Runs the release gate, `cargo xtask ci --release`, for the release and nightly workflows.
name: Release gate

on:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    container:
      image: rust:bookworm
      # The suites create network namespaces and mounts.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade builds an earlier release.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - name: Find the release that the gate upgrades from
        id: latest
        run: sed -n 's/^LATEST = "\(.*\)"$/revision=\1/p' interop/harness/builds.py >> "$GITHUB_OUTPUT"
      - uses: actions/cache@v4
        with:
          path: target/interop/build-${{ steps.latest.outputs.revision }}
          key: build-${{ steps.latest.outputs.revision }}
      - run: .ci/run --release
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: results-gate
          path: |
            target/ci/results.tsv
            /tmp/ottla-*/**/server.log
            /tmp/ottla-*/*.log
            /tmp/ottla-*/*/log
