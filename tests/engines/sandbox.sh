#!/usr/bin/env bash
# Runs Docker in namespaces that have no link to the host. Prints the id of their first process.
# When stdin closes, that process exits, and the kernel removes everything inside.
# Usage, in an empty directory: sandbox.sh TOOLS
set -euo pipefail
tools=$1
controllers=(blkio cpu cpuacct cpuset devices freezer memory pids systemd)

if [ $$ != 1 ]; then
  # The cgroups are children of the caller's, whose limits therefore still apply.
  groups=()
  remove_groups() {
    for group in "${groups[@]}"; do find "$group" -type d -delete; done
  }
  trap remove_groups EXIT
  for name in "${controllers[@]}"; do
    own=/sys/fs/cgroup/$name$(sed -nE "s/^[0-9]+:(name=)?$name://p" /proc/self/cgroup)
    groups+=("$(mktemp -dp "$own" walrus-test-XXXXXX)")
    chmod 755 "${groups[-1]}"
    case $name in
      cpuset) cp "$own"/cpuset.{cpus,mems} "${groups[-1]}" ;;
      cpu) echo 4096 >"${groups[-1]}/cpu.shares" ;; # The default is the weight of one thread.
    esac
  done
  (
    for group in "${groups[@]}"; do echo 0 >"$group/cgroup.procs"; done
    exec unshare --cgroup --ipc --mount --net --pid --uts --kill-child bash "$0" "$@"
  )
  exit
fi

read -r outer_pid _ </proc/self/stat
mount -t proc proc /proc

overlay() {
  mkdir -p "layers$1"/{upper,work}
  mount -t overlay -o "lowerdir=$2,upperdir=layers$1/upper,workdir=layers$1/work" overlay "$1"
}
overlay /etc /etc
overlay /opt /opt
overlay /usr "$tools/debian/usr:/usr"
mount -t tmpfs -o mode=755 tmpfs /run
for path in var/lib var/log; do
  mkdir -p $path
  mount --bind $path /$path
done

# Only the network's sysctls belong to a namespace. The engines must not change the others.
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o bind,remount,ro /proc/sys
umount --lazy /sys
mount -t sysfs sysfs /sys
mount -o bind,remount,ro /sys
mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
for name in "${controllers[@]}"; do
  mount --mkdir -t cgroup -o "${name/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$name"
done
# The kubelet needs shared mounts. `unshare` has already detached them from the host's.
mount --make-rshared /

hostname sandbox
rm -f /etc/{hosts,machine-id,resolv.conf}
printf '%s\n' '127.0.0.1 localhost' '::1 localhost' '192.0.2.1 sandbox' >/etc/hosts
printf '%s\n' 'nameserver 192.0.2.1' 'search cluster.local' >/etc/resolv.conf
openssl rand -hex 16 >/etc/machine-id
ip -batch - <<END
link set lo up
link add eth0 up type veth peer name unused
link set unused up
address add 192.0.2.1/24 dev eth0
route add default dev eth0
END
echo 1 >/proc/sys/net/ipv4/ip_forward

mkdir -p ~/.docker/cli-plugins
find "$tools/conda" -type f -name docker-compose -exec ln -sft ~/.docker/cli-plugins {} \;
# Newer versions of Docker block io_uring by default.
cat >/run/seccomp.json <<END
{ "defaultAction": "SCMP_ACT_ALLOW",
  "syscalls": [{ "names": ["io_uring_setup"], "action": "SCMP_ACT_ERRNO" }] }
END
dockerd --storage-driver overlay2 --seccomp-profile /run/seccomp.json &>/var/log/dockerd.log &

echo "$outer_pid"
exec tini -- cat
