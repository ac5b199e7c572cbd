# The CI gate. tests/runner/gate.ts lists the checks.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # upgrade tests export the last release
      # The gate fails if it must skip a test that needs root.
      - run: sudo -E env "PATH=$PATH" .ci/run

  # The README's commands and the npm packages, in a shallow clone and without root. This job has never run.
  macos:
    if: github.ref_type != 'tag' # so it can't stop a release
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - name: Start a node and send a message
        run: |
          npx -y deno@2.9.6 --version
          npx -y deno@2.9.6 task -q serve --dev &
          npx -y deno@2.9.6 task -q cli --wait 120s put logs hello
          npx -y deno@2.9.6 task -q cli tail logs --from earliest -n 1 | grep -x hello
          kill "$(lsof -t -i tcp:8080 -s tcp:listen)"
      - run: npx -y deno@2.9.6 task test
      - run: npx -y deno@2.9.6 test -A --no-check tests/npm/library_test.ts
      - name: Start a node from the npm package
        run: |
          npx -y deno@2.9.6 task npm
          cd "$RUNNER_TEMP"
          npm install --prefix . "$GITHUB_WORKSPACE"/dist/npm/*.tgz
          node_modules/.bin/walrus version
          node_modules/.bin/walrus serve --dev &
          node_modules/.bin/walrus cli --wait 120s put logs hello
          kill $!
