# The .deb and .rpm packages. Paths are relative to the contents of the archive.
# The package doesn't own /var/lib/walrus, so removing it never deletes data. systemd creates that directory.
name: walrus
version: ${VERSION}
arch: ${ARCH}
description: Kafka-compatible distributed log server
maintainer: The Walrus authors
license: MIT
section: database
contents:
  - { src: walrus, dst: /usr/bin/walrus }
  - { src: walrus.service, dst: /lib/systemd/system/walrus.service, packager: deb }
  - { src: walrus.service, dst: /usr/lib/systemd/system/walrus.service, packager: rpm }
  - { src: walrus.1.gz, dst: /usr/share/man/man1/walrus.1.gz }
  - { src: completions/walrus.bash, dst: /usr/share/bash-completion/completions/walrus }
  - { src: completions/_walrus, dst: /usr/share/zsh/vendor-completions/_walrus, packager: deb }
  - { src: completions/_walrus, dst: /usr/share/zsh/site-functions/_walrus, packager: rpm }
  - { dst: /usr/share/doc/walrus, type: dir }
  - { src: NOTICE, dst: /usr/share/doc/walrus/copyright }
  - { dst: /usr/share/walrus, type: dir }
  - { src: alerts.yaml, dst: /usr/share/walrus/alerts.yaml }
  - { src: grafana.json, dst: /usr/share/walrus/grafana.json }
  - { dst: /etc/walrus, type: dir, file_info: { mode: 0750, group: walrus } }
scripts:
  preinstall: linux/preinstall.sh
  postinstall: linux/postinstall.sh
  preremove: linux/preremove.sh
  postremove: linux/postremove.sh
overrides:
  deb:
    depends: [libc6 (>= 2.27), libgcc-s1 | libgcc1, passwd, procps]
  rpm:
    depends: [glibc >= 2.27, libgcc, shadow-utils, util-linux]
rpm:
  # The default is the name of the build host.
  buildhost: localhost
