/**
 * Runs scripts against a real Docker engine: the host's, or one in the sandbox of `sandbox.sh`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { dirname } from "node:path";
import { ROOT } from "../../packaging/tools.ts";
import { exportLastRelease } from "../compatibility/builds.ts";
import { output } from "../release/artifacts.ts";
import { blocksIn } from "../release/hosts.ts";

const TOOLS = `${ROOT}.cache/engines`;
const BLOCKS = blocksIn("docs/**/*.md").filter(({ kind }) => kind === "engine");
const FUNCTIONS = `
  eventually() {
    local end=$((SECONDS + 180))
    until "$@" &>/dev/null; do ((SECONDS < end)) || { "$@"; return; }; sleep 1; done
  }`;

/** Returns the commands of the block `sh engine: NAME`. */
export function documented(name: string): string {
  const block = BLOCKS.find(({ detail }) => detail === name);
  assert.ok(block, `no document has the block "${name}"`);
  return block.text;
}

/** Whether the host runs Docker. */
export function hasHostDocker(): boolean {
  return spawnSync("docker", ["info"]).status === 0;
}

/** Returns why this host can't run the sandbox, or `null`. */
export function whyNoSandbox(): string | null {
  const script = "grep -q bookworm /etc/os-release && grep -q :cpu: /proc/self/cgroup";
  if (Deno.uid() === 0 && spawnSync("sh", ["-c", script]).status === 0) return null;
  return "the sandbox needs root on Debian 12, and a cgroup v1 hierarchy for each controller";
}

/** Owns the sandbox, if one was started. Until then, scripts run on the host. */
export class Engine implements AsyncDisposable {
  readonly #folder: string;
  #sandbox: Deno.ChildProcess | null = null;
  #prefix: string[] = [];

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Starts Docker, with stand-ins for the base images of this and the last release. */
  async startSandbox(): Promise<void> {
    const cwd = this.#folder;
    const trees = [ROOT, exportLastRelease()];
    await output(cwd, ["bash", `${import.meta.dirname}/install.sh`, TOOLS, ...trees]);
    const denoFolder = dirname(Deno.execPath());
    const path = `${TOOLS}/conda/bin:${denoFolder}:${Deno.env.get("PATH")}:/usr/sbin`;
    // Variables such as DOCKER_HOST and KUBECONFIG must not reach the sandbox.
    const environment = ["-i", "-C", cwd, `HOME=${cwd}`, `PATH=${path}`];
    this.#sandbox = new Deno.Command("env", {
      args: [...environment, "bash", `${import.meta.dirname}/sandbox.sh`, TOOLS],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const reader = this.#sandbox.stdout.getReader();
    const pid = new TextDecoder().decode((await reader.read()).value).trim();
    await reader.cancel();
    assert.match(pid, /^\d+$/, "the sandbox did not start");
    this.#prefix = [
      "nsenter",
      "-t",
      pid,
      "-C",
      "-i",
      "-m",
      "-n",
      "-p",
      "-u",
      "env",
      ...environment,
    ];
    const dockerfiles = trees.map((tree) => `"${tree}/Dockerfile"`).join(" ");
    await this.run(`
      eventually docker info
      tar -cC "${TOOLS}/base" . | docker import - debian:12-slim
      for image in $(grep -ho 'denoland/[^ ]*' ${dockerfiles} | uniq); do
        tar -cC "${denoFolder}" deno | docker import - $image
      done`);
  }

  /** Runs a Bash script in the test's directory. Returns its output, or throws if it fails. */
  run(script: string): Promise<string> {
    const bash = ["bash", "-euo", "pipefail", "-c", `${FUNCTIONS}\n${script}`];
    return output(this.#folder, [...this.#prefix, ...bash]);
  }

  /**
   * Produces to `orders` during `action`. Every message must be acknowledged, and be stored once.
   *
   * @param kcat The command with its address and login.
   */
  async underLoad(kcat: string, action: () => Promise<unknown>): Promise<void> {
    await this.run(`eventually ${kcat} -C -e -t orders`);
    // kcat buffers its input, so short lines would be sent in rare bursts.
    const producer = this.run(`
      for ((i = 0; ; i++)); do [ ! -e stop ] || break; printf '%01000d\\n' $i; sleep 0.05; done |
        tee sent | ${kcat} -P -E -t orders -X enable.idempotence=true`);
    const work = action().finally(() => this.run("touch stop"));
    await Promise.allSettled([work, producer]);
    await Promise.all([work, producer]);
    await this.run(`test -s sent; ${kcat} -C -E -e -t orders | sort | cmp - sent`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#sandbox?.stdin.close();
    await this.#sandbox?.status;
  }
}
