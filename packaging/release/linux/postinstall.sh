#!/bin/sh
# Doesn't start or restart the node: a new node needs its flags first, and a cluster restarts one node at a time.
[ ! -d /run/systemd/system ] || systemctl daemon-reload
