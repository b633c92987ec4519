name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # scripts/setup.sh installs Debian's packages. The lab makes namespaces and control groups, and runs Docker Engines,
    # whose data needs a file system that is no overlay.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --cgroupns host
      volumes: [/tmp, /var/tmp, /var/lib/miniswarm-lab, "/lib/modules:/lib/modules:ro"]
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tests build the released commits
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
        env:
          VULN: -required
