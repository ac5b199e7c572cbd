#!/bin/sh
# Stops the node, except in an upgrade. For a removal, dpkg passes "remove" and rpm passes 0.
case $1 in
  remove | 0) [ ! -d /run/systemd/system ] || systemctl disable --now walrus.service ;;
esac
