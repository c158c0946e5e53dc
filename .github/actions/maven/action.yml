name: Install Maven
description: Fetches Maven 3.10 with the older one of Debian or the runner, and puts it on the path.

runs:
  using: composite
  steps:
    - shell: bash
      env:
        VERSION: 3.10.3
      run: |
        mvn -q -B dependency:unpack "-Dartifact=org.apache.maven:apache-maven:$VERSION:tar.gz:bin" \
          "-DoutputDirectory=$RUNNER_TEMP" "-DmarkersDirectory=$RUNNER_TEMP"
        echo "$RUNNER_TEMP/apache-maven-$VERSION/bin" >> "$GITHUB_PATH"
