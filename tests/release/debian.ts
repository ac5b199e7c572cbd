/**
 * A Debian 12 host with a real systemd, in a container.
 *
 * @module
 */

import { RELEASE, shell } from "./artifacts.ts";
import { Container } from "./container.ts";

/** What systemd needs to sandbox a service. */
const CAPABILITIES = [
  ...["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "SETFCAP", "SETGID", "SETPCAP"],
  ...["SETUID", "SYS_ADMIN", "SYS_CHROOT", "SYS_PTRACE", "AUDIT_WRITE"],
].map((name) => `CAP_${name}`);

/** Makes `folder` a runtime bundle with systemd and these packages. */
export async function installDebian(folder: string, packages: readonly string[]): Promise<void> {
  await shell(
    folder,
    `
    chmod 755 .
    apt-config dump | grep -i '^Acquire::http' >apt.conf || true
    unshare --mount mmdebstrap --quiet --variant=essential --aptopt=apt.conf --include=systemd,passwd,procps,${packages} bookworm rootfs
    crun spec`,
  );
}

/** Boots the bundle. The release is at `/media`, and the directory `shared` at `/mnt/nas`. */
export async function bootDebian(
  folder: string,
  { hostname = "debian", shared }: { hostname?: string; shared?: string } = {},
): Promise<Container> {
  await Deno.writeTextFile(`${folder}/rootfs/etc/hostname`, hostname);
  const host = await Container.start(folder, (config) => {
    config.root.readonly = false;
    config.process.args = ["/lib/systemd/systemd", "--unit=basic.target"];
    config.process.env.push("container=crun");
    config.process.capabilities = {
      bounding: CAPABILITIES,
      effective: CAPABILITIES,
      permitted: CAPABILITIES,
    };
    const namespaces = ["pid", "network", "ipc", "uts", "mount", "cgroup"];
    config.linux.namespaces = namespaces.map((type) => ({ type }));
    config.mounts.find(({ type }) => type === "cgroup")!.options = ["rw"];
    config.mounts.push(
      { destination: "/run", type: "tmpfs", source: "tmpfs", options: ["mode=755"] },
      { destination: "/media", type: "bind", source: RELEASE, options: ["bind", "ro"] },
      ...shared
        ? [{ destination: "/mnt/nas", type: "bind", source: shared, options: ["bind"] }]
        : [],
    );
  });
  try {
    await host.waitFor("systemctl is-active basic.target; mount --make-rshared /");
    return host;
  } catch (error) {
    await host[Symbol.asyncDispose]();
    throw error;
  }
}
