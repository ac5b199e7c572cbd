/**
 * One cluster of the ordinary day, with the procedures of the operator's guides.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../../client/mod.ts";
import { findFreePorts, LocalNode } from "../../../tools/local/mod.ts";
import { renewCertificate } from "../../cluster/certificates.ts";
import { exitCodeOf, pause, READY_TIMEOUT_MS, STOP_TIMEOUT_MS, until } from "../../cluster/mod.ts";
import { CERTIFICATE_DAYS, type Deployment } from "../deployment.ts";
import type { Endpoint } from "./application.ts";
import type { Findings } from "./findings.ts";

const COMMAND_TIMEOUT = "300s";
/** A saturated host moves only five segments per second. */
const REMOVAL_MS_MAX = 300_000;
/** A node logs its leader moves after it has begun them. */
const MOVE_LOG_DELAY_MS = 2000;
const MIB = 1024 * 1024;

/** What differs between the hosts of nodes. */
export type HostOptions = Partial<
  Pick<LocalNode["options"], "dataDir" | "environment" | "namespace">
>;

/**
 * Owns the nodes of a cluster, and reports their warnings and errors. They use the default failure
 * timeout.
 */
export class Site implements Endpoint, Disposable {
  readonly name: "primary" | "standby";
  readonly deployment: Deployment;
  readonly nodes: LocalNode[] = [];
  readonly #findings: Findings;
  readonly #stopping: Set<LocalNode> = new Set();
  /** The nodes whose memory probe has not answered yet. */
  readonly #probed: Set<LocalNode> = new Set();
  /** The nodes are killed one after the other, so the last ones may warn. */
  #isDisposed = false;

  constructor(
    name: Site["name"],
    { deployment, findings }: {
      deployment: Deployment;
      findings: Findings;
    },
  ) {
    this.name = name;
    this.deployment = deployment;
    this.#findings = findings;
  }

  get addresses(): string {
    return this.nodes.map(({ clientAddress }) => clientAddress).join();
  }

  get authority(): string {
    return this.deployment.authority;
  }

  /** Connects with the cluster password. */
  connect(): Promise<WalrusClient> {
    return WalrusClient.connect(this.addresses, this.deployment.access);
  }

  /**
   * Runs `walrus cli` of a node's release against that node.
   * @throws {Error} if the command fails.
   */
  cli(words: string, node: LocalNode = this.nodes[0]!): Promise<string> {
    const { dataDir, executable } = node.options;
    return mustRun([executable!, "cli", "--data-dir", dataDir, ...words.split(" ")]);
  }

  /** Waits until `walrus cli check` succeeds. A failure is a finding. */
  check(node?: LocalNode): Promise<void> {
    return this.#findings.attempt(
      `${this.name} check`,
      () => this.cli("check --within 120s", node),
    );
  }

  async verifyBackup(): Promise<void> {
    await mustRun([
      this.nodes[0]!.options.executable!,
      "verify",
      "--bucket",
      this.deployment.bucket,
    ]);
  }

  /** Starts a new node. The first one bootstraps the cluster. */
  async addNode(executable: string, host: HostOptions = {}): Promise<void> {
    const nodeId = (this.nodes.at(-1)?.options.nodeId ?? 0) + 1;
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const { access, environment, folder } = this.deployment;
    const member = this.nodes.find(({ isRunning }) => isRunning);
    const node: LocalNode = new LocalNode({
      nodeId,
      raftPort,
      clientPort,
      executable,
      access,
      dataDir: `${folder}/node-${nodeId}`,
      ...host,
      environment: { ...environment, ...host.environment },
      ...member && { joinPort: member.options.raftPort },
      onLine: (line) => this.#onLine(node, line),
    });
    this.nodes.push(node);
    await this.start(node);
  }

  async removeNode(node: LocalNode): Promise<void> {
    const remove = async () => {
      await this.cli(`nodes remove ${node.options.nodeId}`);
      const endMs = Date.now() + REMOVAL_MS_MAX;
      while (node.isRunning && Date.now() < endMs) await pause(1000);
      return exitCodeOf(node);
    };
    await this.#disrupt(() => this.#stop(node, remove), { removedAddress: node.clientAddress });
    if (!node.isRunning) this.nodes.splice(this.nodes.indexOf(node), 1);
    await this.cli(`nodes expect ${this.nodes.length}`);
    await this.check();
  }

  /** Restarts one node after the other with an executable. */
  async roll(executable: string): Promise<void> {
    for (const node of this.nodes) {
      await this.#disrupt(async () => {
        await this.#stop(node, async () => (await node.stop({ timeoutMs: STOP_TIMEOUT_MS })).code);
        node.options.executable = executable;
        await this.start(node);
      });
      await this.check(node);
    }
  }

  /** Replaces the key and the certificate, and waits until each node presents the new one. */
  async renewCertificate(): Promise<void> {
    const { certificate } = await renewCertificate(this.deployment.folder, CERTIFICATE_DAYS);
    const pem = await Deno.readTextFile(certificate);
    for (const { clientAddress } of this.nodes) {
      await until(`${clientAddress} has the new certificate`, async () => {
        await pause(1000);
        return (await mustRun(["openssl", "s_client", "-connect", clientAddress])).includes(pem);
      });
    }
  }

  /** Records a sample of each node. See `memory_probe.ts`. */
  async probeMemory(): Promise<void> {
    for (const node of this.nodes) {
      this.#probed.add(node);
      node.signal("SIGUSR2");
      await until("the memory probe answers", () => !this.#probed.has(node));
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    for (const node of this.nodes) {
      this.#stopping.add(node);
      node.signal("SIGKILL");
    }
  }

  /** Kills a node. Its exit is no finding. */
  kill(node: LocalNode): Promise<void> {
    this.#stopping.add(node);
    return node.kill();
  }

  /** Starts a stopped node, and waits until it is a member with a Raft leader. */
  async start(node: LocalNode): Promise<void> {
    const { nodeId } = node.options;
    node.start();
    this.#stopping.delete(node);
    node.exit.then(({ code }) => {
      if (!this.#stopping.has(node)) {
        this.#findings.reporterOf(`${this.name} ${nodeId}`)("exit", `status ${code}`);
      }
    });
    await node.ready({
      timeoutMs: READY_TIMEOUT_MS,
      isReady: (metrics) =>
        metrics.current_leader !== null &&
        metrics.membership_config.membership.configs.flat().includes(nodeId),
    });
  }

  /** `stop` returns the exit code. */
  #stop(node: LocalNode, stop: () => Promise<number>): Promise<void> {
    const name = `stop of ${this.name} ${node.options.nodeId}`;
    this.#findings.progress(`  ${name}`);
    this.#stopping.add(node);
    return this.#findings.attempt(name, async () => assert.equal(await stop(), 0));
  }

  /** The standby has no clients, so its stops open no window. */
  #disrupt(work: () => Promise<void>, details: { removedAddress?: string } = {}): Promise<void> {
    if (this.name === "standby") return work();
    return this.#findings.during({ cause: "stop", ...details }, work);
  }

  #onLine(node: LocalNode, line: string): void {
    if (this.#isDisposed) return;
    const source = `${this.name} ${node.options.nodeId}`;
    const findings = this.#findings;
    const timeMs = Date.now();
    findings.log(source, line);
    if (this.name === "primary" && line.includes("to reduce leader imbalance")) {
      findings.record({
        type: "disruption",
        cause: "move",
        timeMs: timeMs - MOVE_LOG_DELAY_MS,
        endMs: timeMs,
      });
    }
    const probe = /^memory probe: (.*)/.exec(line)?.[1];
    if (probe) {
      const { external, heapUsed, rss }: Deno.MemoryUsage = JSON.parse(probe);
      findings.record({
        type: "sample",
        timeMs,
        node: source,
        heapMiB: heapUsed / MIB,
        buffersMiB: external / MIB,
        residentMiB: rss / MIB,
        descriptors: [...Deno.readDirSync(`/proc/${node.pid}/fd`)].length,
      });
      this.#probed.delete(node);
    }
    const [, level, text] = / (WARN|ERROR) +(.*)/.exec(line) ?? [];
    if (!text) return;
    const kind = level === "WARN" ? "node warning" : "node error";
    findings.record({ type: "finding", timeMs, source, kind, text });
  }
}

/** The error includes the standard output, where `check` prints its problems. */
async function mustRun(command: readonly string[]): Promise<string> {
  const args = [COMMAND_TIMEOUT, ...command];
  const { stderr, stdout, success } = await new Deno.Command("timeout", { args, stdin: "null" })
    .output();
  const text = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  assert.ok(success, text || `${command.join(" ")} failed`);
  return text;
}
