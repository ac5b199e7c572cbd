#!/usr/bin/env bash
# Writes the build context of the container image, without Walrus: glibc, libgcc, CA certificates and BusyBox. Health
# checks and Testcontainers' port check need BusyBox. Usage: image_base.sh TOOLS ARCH CONTEXT
set -euo pipefail
export LC_ALL=C
readonly tools=$1 from=$1/$2/image context=$3

mkdir -p "$context"/{root,data/walrus}
chmod 0770 "$context/data/walrus"
cd "$from"
cp -a --parents bin lib* etc/{os-release,debian_version} usr/lib/os-release usr/share/common-licenses \
  usr/share/doc/{libc6,gcc-12-base,base-files,busybox,ca-certificates}/copyright "$context/root"

cd "$context/root"
mkdir -p dev proc sys etc/ssl/certs var/lib/dpkg/status.d
mkdir -m 1777 tmp
for applet in $("$tools/x86_64/image/bin/busybox" --list); do
  [ "$applet" = busybox ] || ln -s busybox "bin/$applet"
done
awk 1 "$from"/usr/share/ca-certificates/mozilla/*.crt >etc/ssl/certs/ca-certificates.crt
printf '%s\n' root:x:0:0::/:/bin/sh walrus:x:65532:65532::/var/lib/walrus:/bin/sh >etc/passwd
printf '%s\n' root:x:0: walrus:x:65532: >etc/group
echo 'hosts: files dns' >etc/nsswitch.conf
# Vulnerability scanners read the package versions from this directory.
for file in "$from".deb.d/*.deb; do
  dpkg-deb --field "$file" >"var/lib/dpkg/status.d/$(dpkg-deb --field "$file" Package)"
done
