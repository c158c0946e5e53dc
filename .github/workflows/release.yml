# Runs the release gate, and builds and tests the packages of each platform. A tag also drafts a GitHub release.
# No registry is written to.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/gate.yml

  packages:
    name: ${{ matrix.platform }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: linux-x64, runner: ubuntu-24.04 }
          - { platform: linux-arm64, runner: ubuntu-24.04-arm }
          - { platform: darwin-arm64, runner: macos-15 }
    env:
      MACOSX_DEPLOYMENT_TARGET: "11.0"
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag is the workspace's version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/setup-go@v5
        with:
          go-version-file: packages/go/go.mod
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 25
      - uses: ./.github/actions/maven
      - name: Install the pinned toolchain
        run: rustup toolchain install
      # The binaries then run on RHEL 8, Debian 10, Ubuntu 20.04 and later.
      - name: Build against glibc 2.28
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update -qq
          sudo apt-get install -y -qq --no-install-recommends busybox-static
          docker run --rm --interactive --user "$(id -u):$(id -g)" --workdir /source \
            --volume "$PWD:/source" --volume "$(rustc --print sysroot):/rust:ro" \
            "quay.io/pypa/manylinux_2_28_$(uname -m)" bash -e <<'SCRIPT'
          export PATH=/rust/bin:$PATH CARGO_HOME=/tmp/cargo CARGO_TARGET_DIR=target/manylinux
          if [ "$(uname -m)" = x86_64 ]; then
            cargo xtask layout
          else
            cargo build --locked --release --package ottla
          fi
          cargo build --locked --release --package ottla-operator --features kubernetes
          SCRIPT
          echo "OTTLA=target/manylinux/release/ottla" >> "$GITHUB_ENV"
          echo "OTTLA_OPERATOR=target/manylinux/release/ottla-operator" >> "$GITHUB_ENV"
      - name: Build the packages
        run: cargo xtask dist
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.platform }}
          path: target/dist
          compression-level: 0
          if-no-files-found: error
      # The test of the Debian package needs root; the nightly workflow runs it.
      - name: Install and test the packages
        run: |
          export OTTLA_DIST="$PWD/target/dist" OTTLA="${OTTLA:-target/release/ottla}"
          cargo xtask interop packages --ignore packages/test_debian.py

  draft:
    name: Draft release
    if: github.ref_type == 'tag'
    needs: [gate, packages]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: "{linux,darwin}-*"
          path: platforms
      - name: Attach the packages and their checksums
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        # Each platform has a copy of the npm launcher, and the last one is kept.
        run: |
          mkdir dist
          for platform in platforms/*; do
            (cd "$platform" && sha256sum --check SHA256SUMS)
            cp "$platform"/ottla* dist
          done
          cd dist
          sha256sum ottla* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
