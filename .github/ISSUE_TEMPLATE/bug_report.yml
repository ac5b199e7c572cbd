name: Bug report
description: Walrus does something wrong. For a vulnerability, follow SECURITY.md instead.
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the steps, the time, and the exact error message.
    validations:
      required: true
  - type: input
    id: client
    attributes:
      label: Client
      description: The library or tool, its version, and the settings that you changed.
  - type: textarea
    id: report
    attributes:
      label: Report
      description: >-
        Run `walrus cli bug-report` before you restart any node, and attach the file. It has no passwords, keys or
        messages. It has addresses and the names of topics, groups and users, so read it first. If a node has crashed
        or doesn't start, also attach its log and the output of `walrus version`.
    validations:
      required: true
