# Checks that are too slow for every commit: more seeds, every planted bug, and the TLA+ models.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  simulations:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      WALRUS_TEST_EFFORT: "5"
    steps:
      - uses: actions/checkout@v4
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.6
      - run: deno task test:sim

  models:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      TLA2TOOLS_JAR: /tmp/tla2tools.jar
    steps:
      - uses: actions/checkout@v4
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.6
      # Without Java or the jar the task checks nothing, and exits with 0.
      - run: java -version
      - run: gh release download --repo tlaplus/tlaplus --pattern tla2tools.jar --output "$TLA2TOOLS_JAR"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: deno task spec
