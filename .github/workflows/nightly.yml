# The tests that the gate omits. tests/runner/nightly.ts defines the parts.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The part `release` requires Debian 12. Tests mount file systems and create namespaces.
    container:
      image: node:20-bookworm
      options: --privileged --init
    env:
      TLA2TOOLS_JAR: /tmp/tla2tools.jar
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # upgrade tests export the last release
      - uses: ./.github/actions/setup
        with:
          task: nightly
      - run: curl -fsSL -o "$TLA2TOOLS_JAR" https://github.com/tlaplus/tlaplus/releases/latest/download/tla2tools.jar
      - run: deno task nightly

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.6
      - run: deno task audit
