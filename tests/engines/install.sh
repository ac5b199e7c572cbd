#!/usr/bin/env bash
# Downloads what the sandbox needs, because it has no network. Changes nothing outside TOOLS.
# Usage: install.sh TOOLS SOURCE-TREE…
set -euo pipefail
mkdir -p "$1"
cd "$1"
tools=$PWD

# An installation of these packages would start daemons on the host.
if [ ! -e debian.done ]; then
  mkdir -p debian/usr/{bin,sbin,lib}
  ln -sf -t debian usr/{bin,sbin,lib}
  apt-get -qq -o APT::Sandbox::User=root download docker.io containerd runc tini mmdebstrap \
    containernetworking-plugins iptables conntrack libdevmapper1.02.1 libip{4,6}tc2 libmnl0 \
    libnetfilter-conntrack3 libnfnetlink0 libnftnl11 libxtables12
  for package in *.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -xC debian --keep-directory-symlink
    rm "$package"
  done
  for name in ip{,6}tables{,-save,-restore}; do ln -sf xtables-nft-multi "debian/sbin/$name"; done
  touch debian.done
fi

if [ ! -e conda.done ]; then
  micromamba create -qy -p "$tools/conda" --override-channels -c conda-forge docker-compose=2.40 \
    kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16
  touch conda.done
fi

# The stand-in for the base image already has all that the Dockerfile downloads.
if [ ! -e base.done ]; then
  rm -rf --one-file-system base
  unshare --mount debian/bin/mmdebstrap --quiet --variant=apt --dpkgopt=force-unsafe-io \
    --include=ca-certificates,gcc,libc6-dev,liburing-dev,openssl,passwd,wget bookworm base
  truncate -s 0 base/etc/apt/sources.list
  touch base.done
fi
export DENO_DIR=$tools/base/root/.cache/deno
for tree in "${@:2}"; do
  env -C "$tree" deno cache -q main.ts console/main.tsx packaging/docker_stage.ts
done
# Deno downloads its bundler at the first use.
touch empty.js
deno bundle -q --no-config empty.js
