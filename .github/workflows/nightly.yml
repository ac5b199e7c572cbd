# The tests that the gate omits. tests/runner/nightly.ts defines the parts.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  EXECUTABLE_FORM: ${{ vars.EXECUTABLE_FORM || 'compiled' }}

jobs:
  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.11
      # `engines` needs Docker and cgroup v1, which the container lacks. A part that can't run fails its job.
      - id: list
        shell: bash
        run: |
          names=$(deno task -q nightly --list | jq -Rnc '[inputs | split(" ")[0]] - ["engines"]')
          echo "names=$names" >>"$GITHUB_OUTPUT"

  # Each part has a runner and a disk of its own, and draws a new seed.
  nightly:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The part `release` requires Debian 12. Tests mount file systems and create namespaces.
    container:
      image: node:20-bookworm
      options: --privileged --init
    env:
      TLA2TOOLS_JAR: /tmp/tla2tools.jar
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # upgrade tests export the last release
      - uses: ./.github/actions/setup
        with:
          task: nightly
      # Not `latest`, which skips prereleases: see spec/README.md.
      - run: curl -fsSL -o "$TLA2TOOLS_JAR" https://github.com/tlaplus/tlaplus/releases/download/v1.8.0/tla2tools.jar
      - run: deno task nightly "$PART"
        env:
          PART: ${{ matrix.part }}

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.11
      - run: deno task audit
