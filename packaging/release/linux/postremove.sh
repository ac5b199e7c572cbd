#!/bin/sh
# Deletes the extracted executable, except in an upgrade. The data and the configuration stay, even after a purge.
case $1 in
  remove | purge | 0) rm -rf /var/cache/walrus ;;
esac
[ ! -d /run/systemd/system ] || systemctl daemon-reload
