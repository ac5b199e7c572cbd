# The CI gate. tests/runner/gate.ts lists the checks.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

# A called workflow doesn't inherit the caller's `env`, so each workflow reads the variable itself.
env:
  EXECUTABLE_FORM: ${{ vars.EXECUTABLE_FORM || 'compiled' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # Tests mount file systems and create namespaces, and Docker's default seccomp profile blocks io_uring.
    # The init process reaps the orphans of killed nodes.
    container:
      image: node:20-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # upgrade tests export the last release
      - uses: ./.github/actions/setup
        with:
          task: gate
      - run: .ci/run

  # The README's commands and the npm packages, in a shallow clone and without root. This job has never run.
  macos:
    if: github.ref_type != 'tag' # so it can't stop a release
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - name: Start a node and send a message
        run: |
          npx -y deno@2.9.11 --version
          npx -y deno@2.9.11 task -q serve --dev &
          npx -y deno@2.9.11 task -q cli --wait 120s put logs hello
          npx -y deno@2.9.11 task -q cli tail logs --from earliest -n 1 | grep -x hello
          kill "$(lsof -t -i tcp:8080 -s tcp:listen)"
      - run: npx -y deno@2.9.11 task test
      - run: npx -y deno@2.9.11 test -A --no-check tests/npm/library_test.ts
      - name: Start a node from the npm package
        run: |
          npx -y deno@2.9.11 task npm
          cd "$RUNNER_TEMP"
          npm install --prefix . "$GITHUB_WORKSPACE"/dist/npm/*.tgz
          node_modules/.bin/walrus version
          node_modules/.bin/walrus serve --dev &
          node_modules/.bin/walrus cli --wait 120s put logs hello
          kill $!
