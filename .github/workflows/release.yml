# Builds, tests, signs and publishes a tagged version. See docs/internals/development.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  EXECUTABLE_FORM: ${{ vars.EXECUTABLE_FORM || 'compiled' }}

jobs:
  gate:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: node:20-bookworm
      options: --privileged --init
    env:
      WALRUS_TEST_SEED: "1"
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
        with:
          task: release
      # The part `release` builds dist/release, and tests it.
      - run: deno task nightly npm release
      - name: Test a cluster of the archived executable
        run: |
          mkdir dist/unpacked
          tar -xf dist/release/walrus-*-linux-x86_64.tar.gz -C dist/unpacked --strip-components=1
          export WALRUS_EXECUTABLE=$PWD/dist/unpacked/walrus
          deno task test:cluster
          deno test -A tests/cluster/put_kills_test.ts tests/cluster/put_resumes_test.ts
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release
          if-no-files-found: error

  # Only this job has credentials. It runs no dependency of the build.
  publish:
    needs: [gate, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
      id-token: write # for Sigstore, and for npm's trusted publishing
    steps:
      - uses: actions/checkout@v7
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.11
      # Trusted publishing needs npm 11.5.1. The runner's default Node.js has an older one.
      - uses: actions/setup-node@v7
        with:
          node-version: 24
          package-manager-cache: false
      - uses: sigstore/cosign-installer@v4.1.2 # there is no tag v4
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: dist/release
      - run: deno task release:publish
        env:
          GH_TOKEN: ${{ github.token }}
          IMAGE: ${{ vars.IMAGE }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN }}
          PUBLISH_TO_NPM: ${{ vars.PUBLISH_TO_NPM }}
