name: Set up the test host
description: Installs what .ci/run expects into a rust:bookworm container.

runs:
  using: composite
  steps:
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
      shell: bash
      run: |
        git config --global --add safe.directory "$PWD"
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends openjdk-17-jdk-headless maven
