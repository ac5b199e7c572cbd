/**
 * Runs an OCI runtime bundle with crun.
 *
 * @module
 */

import { until } from "../cluster/load.ts";
import { output, shell } from "./artifacts.ts";

/** The fields of a bundle's `config.json` that tests change. */
export interface RuntimeConfig {
  root: { path: string; readonly?: boolean };
  process: {
    terminal: boolean;
    args: string[];
    env: string[];
    user: { uid: number; gid: number };
    capabilities: Record<string, string[]>;
    rlimits: unknown[];
  };
  mounts: { destination: string; type: string; source: string; options?: string[] }[];
  linux: { namespaces: { type: string; path?: string }[]; resources?: unknown; seccomp?: unknown };
}

/**
 * Applies a read-only root, drops all capabilities, and forbids io_uring. Only `volumes` are
 * mounted.
 */
export function restrict(
  config: RuntimeConfig,
  ...volumes: { source: string; destination: string }[]
): void {
  config.root.readonly = true;
  config.process.capabilities = {};
  config.mounts = config.mounts.filter(({ destination }) => /^\/(proc|dev|sys)/.test(destination));
  for (const volume of volumes) {
    config.mounts.push({ ...volume, type: "bind", options: ["bind", "noexec"] });
  }
  const names = ["io_uring_setup", "io_uring_enter", "io_uring_register"];
  config.linux.seccomp = {
    defaultAction: "SCMP_ACT_ALLOW",
    syscalls: [{ names, action: "SCMP_ACT_ERRNO" }],
  };
}

/**
 * crun rejects hosts that mount both cgroup versions, so it gets a mount namespace with only
 * version 2.
 */
const CRUN = [
  ...["unshare", "--mount", "sh", "-ec"],
  'umount -l /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; exec crun --root "$PWD/state" "$@"',
  "crun",
];

/** A running container with its own network. Disposing of it kills its processes. */
export class Container implements AsyncDisposable {
  readonly #id = `walrus-test-${crypto.randomUUID()}`;
  readonly #bundle: string;
  readonly #exited: Promise<Deno.CommandOutput>;

  private constructor(bundle: string) {
    this.#bundle = bundle;
    this.#exited = new Deno.Command(CRUN[0]!, {
      args: [...CRUN.slice(1), "run", "--config", "edited.json", this.#id],
      cwd: bundle,
      stdin: "null",
    }).output();
  }

  /** Starts the bundle with an edited copy of its configuration. */
  static async start(bundle: string, edit: (config: RuntimeConfig) => void): Promise<Container> {
    const config = JSON.parse(await Deno.readTextFile(`${bundle}/config.json`)) as RuntimeConfig;
    config.process.terminal = false;
    config.process.rlimits = [];
    delete config.linux.resources;
    edit(config);
    await Deno.writeTextFile(`${bundle}/edited.json`, JSON.stringify(config));
    return new Container(bundle);
  }

  /** Runs a shell script in the container, and returns its output. Throws if it fails. */
  exec(script: string): Promise<string> {
    return this.#crun("exec", this.#id, "/bin/sh", "-ec", script);
  }

  /** Repeats a script until it succeeds. Throws if the container exits. */
  async waitFor(script: string): Promise<void> {
    let log: string | undefined;
    this.#exited.then(({ stderr }) => log = new TextDecoder().decode(stderr));
    await until(script, () => log !== undefined || this.exec(script).then(() => true));
    if (log !== undefined) throw new Error(`The container exited: ${log}`);
  }

  /** Waits until the container exits, and returns its exit code and stderr. */
  async result(): Promise<{ code: number; log: string }> {
    const { code, stderr } = await this.#exited;
    return { code, log: new TextDecoder().decode(stderr) };
  }

  /** Returns the id of the container's first process on this host. */
  async pid(): Promise<number> {
    return JSON.parse(await this.#crun("state", this.#id)).pid;
  }

  /**
   * Gives the container `address`, and runs a script on another host of its /24 network. Call it
   * only once.
   */
  async fromOutside(address: string, script: string): Promise<string> {
    const pid = await this.pid();
    await Deno.writeTextFile(
      `${this.#bundle}/outside.sh`,
      `
      ip link add outside type veth peer name eth0 netns ${pid}
      ip address add ${address.replace(/\d+$/, "254")}/24 dev outside
      ip link set outside up
      nsenter --net -t ${pid} sh -ec 'ip address add ${address}/24 dev eth0; ip link set eth0 up'
      ${script}`,
    );
    return await shell(this.#bundle, "timeout 60 unshare --net bash -e outside.sh");
  }

  /** Sends SIGTERM, and returns the exit code. */
  async stop(): Promise<number> {
    await this.#crun("kill", this.#id, "TERM");
    return (await this.#exited).code;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#crun("kill", this.#id, "KILL").catch(() => {}); // it may have exited
    await this.#exited;
  }

  #crun(...args: string[]): Promise<string> {
    return output(this.#bundle, [...CRUN, ...args]);
  }
}
