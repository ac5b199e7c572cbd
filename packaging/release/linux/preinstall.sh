#!/bin/sh
# Creates the service user. It is never removed, because it owns the data.
set -e
getent group walrus >/dev/null || groupadd --system walrus
getent passwd walrus >/dev/null ||
  useradd --system --gid walrus --home-dir /var/lib/walrus --shell /usr/sbin/nologin walrus
