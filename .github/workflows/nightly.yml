# Runs every step of `cargo xtask ci --full`, in shards. A test of xtask checks that there are enough of them.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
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
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26]
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade builds an earlier release.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install Java and Maven
        run: |
          git config --global --add safe.directory "$PWD"
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends openjdk-17-jdk-headless maven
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
        run: .ci/run --full --strict --shard ${{ matrix.shard }}/${{ strategy.job-total }}
        env:
          SHOP_SEED: ${{ github.run_number }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: results-${{ matrix.shard }}
          path: |
            target/ci/results.tsv
            /tmp/ottla-*/**/server.log
            /tmp/ottla-*/*.log
            /tmp/ottla-*/*/log
