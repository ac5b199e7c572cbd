/**
 * `deno task demo [FILE…]`: produces the lines of files to a local cluster, kills a node, and
 * verifies the consumed messages. It needs no setup.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { globSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { WalrusClient } from "../client/mod.ts";
import { batchesIn, readMessages } from "../server/records/mod.ts";
import { KafkaConnection } from "../server/protocols/kafka/client/mod.ts";
import { parseAddress, readLines } from "../world/mod.ts";
import { RealNetwork } from "../world/real/mod.ts";
import {
  describeError,
  EXIT,
  exitCodeOf,
  FailureError,
  type Output,
  processOutput,
  systemReason,
  UsageError,
} from "../cli/common/mod.ts";
import { ignoreDebuggerSignal } from "../cli/process/debugger_signal.ts";
import { findFreePorts, LOCAL_NODES, LocalCluster } from "./local/mod.ts";

const USAGE = `Usage: deno task demo [file…]

Sends the lines of these files through a cluster of three nodes in a temporary directory,
kills a node, and compares the result. Without files, it uses the Walrus source code.
`;
const SOURCES = fileURLToPath(new URL("../server/**/*.ts", import.meta.url));
const TOPIC = "demo";
/** Number of segments that the demo fills. Leadership rotates with each segment. */
const SEGMENTS = 24;
/**
 * Fraction of the lines that is consumed while producing. The remainder is consumed after the
 * crash.
 */
const CONCURRENT_READ_FRACTION = 0.5;
const IN_FLIGHT = 256;
/** A generous timeout, because the nodes share a host that may be busy. */
const NODE_TIMEOUT_MS = 120_000;
/** If no message arrives for this long, the remaining messages count as lost. */
const IDLE_MS_MAX = 20_000;
const POLL_MS = 20;

/** Runs the scenario on a local cluster, and compares consumed messages with the input lines. */
class Demo {
  readonly #lines: readonly Uint8Array[];
  readonly #cluster: LocalCluster;
  readonly #output: Output;

  constructor(lines: readonly Uint8Array[], cluster: LocalCluster, output: Output) {
    this.#lines = lines;
    this.#cluster = cluster;
    this.#output = output;
  }

  async run(): Promise<void> {
    const { length } = this.#lines;
    this.#printStep(`Starting three nodes …`);
    await this.#cluster.start();
    await this.#with(1, (client) => client.register(TOPIC));
    const half = Math.ceil(length * CONCURRENT_READ_FRACTION);
    await this.#timed(
      `${length} lines written through node 1, half of them read through node 2`,
      () => Promise.all([this.#write(), this.#read(2, { from: 0, to: half })]),
    );
    const leader = await this.#leader();
    const victim = this.#cluster.nodes[leader - 1]!;
    this.#printStep(`Node ${leader} is the leader: kill -9 …`);
    await victim.kill();
    await this.#timed("Failover to another node", async () => {
      const endMs = performance.now() + NODE_TIMEOUT_MS;
      // Requests may fail during the Raft election.
      while (await this.#leader().catch(() => leader) === leader) {
        if (performance.now() > endMs) throw new FailureError("Failover timed out.");
        await delay(POLL_MS);
      }
    });
    await this.#timed(
      `Remaining lines read through node ${leader % LOCAL_NODES + 1}`,
      () => this.#read(leader % LOCAL_NODES + 1, { from: half, to: length }),
    );
    victim.start();
    await victim.ready({ timeoutMs: NODE_TIMEOUT_MS, isReady: this.#cluster.isComplete });
    this.#printStep(`Node ${leader} has rejoined.`);
    const extra = await this.#with(leader, (client) => client.get(TOPIC));
    if (extra !== null) this.#mustBe(length, extra);
    this.#printSuccess(`All ${length} lines were received exactly once, in order, byte for byte.`);
    await this.#readLikeKafka(leader);
    this.#printSuccess(`A Kafka consumer reads the same ${length} messages, on the same port.`);
  }

  async #write(): Promise<void> {
    await this.#with(1, async (client) => {
      for (let from = 0; from < this.#lines.length; from += IN_FLIGHT) {
        const some = this.#lines.slice(from, from + IN_FLIGHT);
        await Promise.all(some.map((line) => client.put(TOPIC, line)));
      }
    });
  }

  async #read(node: number, { from, to }: { from: number; to: number }): Promise<void> {
    await this.#with(node, async (client) => {
      let lastMs = performance.now();
      for (let at = from; at < to;) {
        const requests = Array.from(
          { length: Math.min(IN_FLIGHT, to - at) },
          () => client.get(TOPIC),
        );
        const found = (await Promise.all(requests)).filter((message) => message !== null);
        for (const message of found) this.#mustBe(at++, message);
        if (found.length > 0) lastMs = performance.now();
        else if (performance.now() - lastMs < IDLE_MS_MAX) await delay(POLL_MS);
        else throw new FailureError(`Line ${at + 1} and all later lines are missing.`);
      }
    });
  }

  /** Fetches with the server's own Kafka codec, so that the demo needs no Kafka client. */
  async #readLikeKafka(node: number): Promise<void> {
    const address = parseAddress(this.#addressOf(node))!;
    const options = { timeoutMs: NODE_TIMEOUT_MS };
    const kafka = new KafkaConnection(await new RealNetwork().connect(address, options));
    try {
      for (let at = 0; at < this.#lines.length;) {
        const { errorCode, records } = await kafka.fetch(TOPIC, at);
        if (errorCode !== 0 || !records?.length) {
          throw new FailureError(`Kafka fetch at offset ${at} is empty (error code ${errorCode}).`);
        }
        for (const batch of batchesIn(records)) {
          for (const { offset, value } of readMessages(batch)) {
            // A batch may start before the requested offset.
            if (offset >= at) this.#mustBe(at++, value!);
          }
        }
      }
    } finally {
      kafka.close();
    }
  }

  /** @throws {FailureError} if the message differs from the input line at `index`. */
  #mustBe(index: number, message: Uint8Array): void {
    const sent = this.#lines[index];
    if (sent !== undefined && Buffer.compare(sent, message) === 0) return;
    const shown = (bytes: Uint8Array) => JSON.stringify(new TextDecoder().decode(bytes));
    const expected = sent === undefined ? "nothing" : shown(sent);
    throw new FailureError(`Line ${index + 1}: sent ${expected}, got ${shown(message)}.`);
  }

  #leader(): Promise<number> {
    return this.#with(null, async (client) => (await client.state(TOPIC)).leader_node);
  }

  /** @param node Id of the node to connect to, or `null` for any node. */
  async #with<T>(node: number | null, use: (client: WalrusClient) => Promise<T>): Promise<T> {
    const addresses = node === null ? this.#cluster.addresses : this.#addressOf(node);
    const options = { connectTimeoutMs: NODE_TIMEOUT_MS, maxInFlight: IN_FLIGHT };
    const client = await WalrusClient.connect(addresses, options);
    try {
      return await use(client);
    } finally {
      await client.close();
    }
  }

  #addressOf(node: number): string {
    return this.#cluster.nodes[node - 1]!.clientAddress;
  }

  async #timed(what: string, work: () => Promise<unknown>): Promise<void> {
    const startMs = performance.now();
    await work();
    this.#printStep(`${what}: ${((performance.now() - startMs) / 1000).toFixed(2)} s`);
  }

  #printStep(text: string): void {
    this.#output.out(`${this.#output.paint("bold", "▸")} ${text}\n`);
  }

  #printSuccess(text: string): void {
    this.#output.out(`${this.#output.paint("green", text)}\n`);
  }
}

async function linesOf(paths: readonly string[]): Promise<Uint8Array[]> {
  const lines: Uint8Array[] = [];
  for (const path of paths) {
    const file = await Deno.open(path).catch((error) => {
      throw new UsageError(`Can't read ${path}: ${systemReason(error)}.`);
    });
    for await (const line of readLines(file.readable)) lines.push(line);
  }
  if (lines.length === 0) throw new UsageError("The files are empty: choose files with text.");
  return lines;
}

/** Runs the demo in a temporary directory, which is kept only after a failure. */
async function main(args: readonly string[], output: Output): Promise<number> {
  if (["--help", "-h"].includes(args[0] ?? "")) {
    output.out(USAGE);
    return EXIT.ok;
  }
  const folder = await Deno.makeTempDir({ prefix: "walrus-demo-" });
  const remove = () => Deno.removeSync(folder, { recursive: true });
  let cluster: LocalCluster | null = null;
  const stop = () => {
    cluster?.nodes.forEach((node) => node.signal("SIGKILL"));
    remove();
    Deno.exit(EXIT.failure);
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(signal, stop);
  }
  try {
    const lines = await linesOf(args.length > 0 ? args : globSync(SOURCES));
    const ports = findFreePorts(2 * LOCAL_NODES);
    const segmentEntries = `${Math.max(10, Math.floor(lines.length / SEGMENTS))}`;
    cluster = new LocalCluster({
      folder,
      raftPorts: ports.slice(LOCAL_NODES),
      clientPorts: ports.slice(0, LOCAL_NODES),
      environment: { WALRUS_MAX_SEGMENT_ENTRIES: segmentEntries, NO_COLOR: "1" },
      onLine: (node, line) =>
        Deno.writeTextFileSync(`${folder}/nodes.log`, `node ${node} ${line}\n`, { append: true }),
    });
    try {
      await new Demo(lines, cluster, output).run();
    } finally {
      await cluster.stop();
    }
    remove();
    return EXIT.ok;
  } catch (error) {
    const exitCode = exitCodeOf(error);
    output.error(`demo: ${describeError(error, { withStack: true })}\n`);
    if (exitCode === EXIT.usage) remove();
    else output.error(`demo: the nodes' logs and data are kept in ${folder}\n`);
    return exitCode;
  }
}

if (import.meta.main) {
  await ignoreDebuggerSignal();
  Deno.exit(await main(Deno.args, processOutput()));
}
