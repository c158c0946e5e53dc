name: Set up the test host
description: Installs what .ci/run expects into a rust:bookworm container.

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v5
      with:
        python-version-file: .python-version
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: 25
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: actions/setup-go@v5
      with:
        go-version-file: packages/go/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - name: Install Debian's Maven, and its JRE for the image
      shell: bash
      run: |
        git config --global --add safe.directory "$PWD"
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends openjdk-17-jre-headless maven
    - uses: ./.github/actions/maven
