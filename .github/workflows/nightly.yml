# The tests that the gate omits. tests/runner/nightly.ts defines the parts.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      TLA2TOOLS_JAR: /tmp/tla2tools.jar
    steps:
      - uses: actions/checkout@v4
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.6
      - run: .ci/install nightly
      - run: gh release download --repo tlaplus/tlaplus --pattern tla2tools.jar --output "$TLA2TOOLS_JAR"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: deno task nightly
