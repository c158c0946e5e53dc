# Runs the default CI, the release gate, and the long steps in shards with new seeds. A test of xtask checks that
# there are enough shards.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  default:
    name: Default CI, with assertions
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: rust:bookworm
      # The suites create network namespaces and mounts.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - run: .ci/run
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: results-default
          path: |
            target/ci/results.tsv
            /tmp/ottla-*/**/server.log
            /tmp/ottla-*/*.log
            /tmp/ottla-*/*/log

  gate:
    uses: ./.github/workflows/gate.yml

  binary:
    name: Release binary for the shards
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: rust:bookworm
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install
      - run: cargo build --locked --release --package ottla
      - uses: actions/upload-artifact@v4
        with:
          name: binary
          path: target/release/ottla
          retention-days: 7

  long:
    needs: binary
    name: Shard ${{ matrix.shard }}
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: rust:bookworm
      # The suites create network namespaces and mounts.
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38]
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade builds an earlier release.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - uses: actions/download-artifact@v4
        with:
          name: binary
          path: target/nightly
      - uses: actions/cache/restore@v4
        with:
          path: target/ci/history.tsv
          key: history-${{ matrix.shard }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: history-${{ matrix.shard }}-
      - name: Fetch Strimzi's examples and CRDs
        run: |
          cd "$RUNNER_TEMP"
          for release in 1.2.0 0.51.0 0.48.0; do
            git clone -q --depth 1 --branch "$release" https://github.com/strimzi/strimzi-kafka-operator "$release"
          done
          mkdir -p strimzi/examples strimzi/crds/v1 strimzi/crds/v1beta2-and-v1
          cp -r 1.2.0/examples strimzi/examples/v1
          cp -r 0.48.0/examples strimzi/examples/v1beta2
          cp 1.2.0/install/cluster-operator/*-Crd-* strimzi/crds/v1
          cp 0.51.0/install/cluster-operator/*-Crd-* strimzi/crds/v1beta2-and-v1
          echo "STRIMZI=$PWD/strimzi" >> "$GITHUB_ENV"
      - name: Run the shard
        run: |
          chmod +x "$OTTLA"
          .ci/run --budget 120 --strict --shard ${{ matrix.shard }}/${{ strategy.job-total }}
        env:
          OTTLA: target/nightly/ottla
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: target/ci/history.tsv
          key: history-${{ matrix.shard }}-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: results-${{ matrix.shard }}
          path: |
            target/ci/results.tsv
            /tmp/ottla-*/**/server.log
            /tmp/ottla-*/*.log
            /tmp/ottla-*/*/log
