name: Set up
description: Installs the tools of a task. The job must run in a Debian 12 container with Node.js.

inputs:
  task:
    description: nightly or release
    required: true

runs:
  using: composite
  steps:
    - uses: denoland/setup-deno@v2
      with:
        deno-version: 2.9.6
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: .ci/install "$TASK"
      shell: bash
      env:
        TASK: ${{ inputs.task }}
