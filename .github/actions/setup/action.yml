name: Set up
description: Installs the tools of a task. The job must run in a privileged Debian 12 container with Node.js.

inputs:
  task:
    description: gate, nightly or release
    required: true

runs:
  using: composite
  steps:
    - uses: denoland/setup-deno@v2
      with:
        deno-version: 2.9.11
    # Debian 12 has Go 1.19, which is too old for the tests' tools.
    - uses: actions/setup-go@v7
      with:
        go-version: "1.26"
        cache: false
    - uses: mamba-org/setup-micromamba@v3
      if: inputs.task != 'gate'
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # The checkout belongs to the runner's user, and the container runs as root. Naming the checkout is not enough,
    # because a test clones it, and Git then checks another path. Tests also change HOME.
    - run: git config --system --add safe.directory '*'
      shell: bash
    # The container's /dev has only the devices that existed at its start. If those are in use, the kernel adds a loop
    # device, and `losetup` can't open it without a device file.
    - run: for n in {0..63}; do [ -e "/dev/loop$n" ] || mknod "/dev/loop$n" b 7 "$n"; done
      shell: bash
    - run: .ci/install "$TASK"
      shell: bash
      env:
        TASK: ${{ inputs.task }}
