/**
 * Starts clusters of real processes in temporary directories, and collects their logs.
 *
 * @module
 */

import type { Access } from "../../cli/common/mod.ts";
import {
  findFreePorts,
  LOCAL_NODES,
  LocalCluster,
  type LocalNode,
  type NodeNamespace,
} from "../../tools/local/mod.ts";
import { FAILURE_TIMEOUT_MS_DEFAULT, FAILURE_TIMEOUT_MS_MAX } from "../../server/common/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { skippable } from "../helpers/world/mod.ts";

/** Startup timeout of a node. Some test hosts are busy and eight times slower than others. */
export const READY_TIMEOUT_MS = 120_000;
/** Timeout of a graceful shutdown. After it, the node is killed. */
export const STOP_TIMEOUT_MS = 60_000;
/**
 * If this variable is 1, the data directory of a failed test is retained, and its path is printed.
 */
const KEEP_VARIABLE = "WALRUS_TEST_KEEP";
/**
 * Maximum number of log lines per node to print on failure. They must suffice for failures that
 * don't reproduce.
 */
const LOG_LINES_SHOWN_MAX = 150;

/**
 * Nodes in tests have this by default, so that a stall of a busy host causes no failover. A killed
 * node still does.
 */
export const LONG_FAILURE_TIMEOUT = { WALRUS_FAILURE_TIMEOUT_MS: `${FAILURE_TIMEOUT_MS_MAX}` };
/**
 * The product's default, for tests with faults that only a timeout detects. Any stall may then
 * cause a failover, so such a test asserts only safety: nothing is lost, duplicated or reordered.
 */
export const SHORT_FAILURE_TIMEOUT = { WALRUS_FAILURE_TIMEOUT_MS: `${FAILURE_TIMEOUT_MS_DEFAULT}` };

/** The storage backends, with the environment that selects each. */
export const BACKENDS: readonly { name: string; environment: Record<string, string> }[] = [
  { name: "io_uring", environment: { WALRUS_DISABLE_IO_URING: "" } },
  { name: "file", environment: { WALRUS_DISABLE_IO_URING: "1" } },
];

/** A running cluster. */
export interface RunningCluster {
  cluster: LocalCluster;
  nodes: readonly LocalNode[];
  clientPorts: readonly number[];
  /** Returns all log lines of a node. */
  logOf(nodeId: number): readonly string[];
  /** Starts all stopped nodes, and waits until every node has a Raft leader. */
  restart(): Promise<void>;
}

interface ClusterOptions {
  nodes?: number;
  environmentOf?: (nodeId: number) => Record<string, string>;
  namespaceOf?: (nodeId: number) => NodeNamespace;
  dataDirOf?: (nodeId: number) => string;
  clientPorts?: readonly number[];
  script?: string;
  access?: Access;
}

/**
 * Starts nodes (three by default, on the loopback interface), runs a test, and always stops the
 * nodes.
 */
export async function withCluster(
  environment: Record<string, string>,
  test: (running: RunningCluster) => Promise<void>,
  options: ClusterOptions = {},
): Promise<void> {
  let hasBegun = false;
  const begin = (running: RunningCluster) => {
    hasBegun = true;
    return test(running);
  };
  for (;;) {
    try {
      return await tryWithCluster(environment, begin, options);
    } catch (error) {
      // Retry on a port conflict: a port appears free while the node of a concurrent test is down.
      if (hasBegun || !/exited: .*the port is in use/s.test(`${error}`)) throw error;
    }
  }
}

async function tryWithCluster(
  environment: Record<string, string>,
  test: (running: RunningCluster) => Promise<void>,
  options: ClusterOptions,
): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "walrus-test-" });
  const count = options.nodes ?? LOCAL_NODES;
  const ports = findFreePorts(2 * count);
  const clientPorts = options.clientPorts ?? ports.slice(count);
  const logs = new Map<number, string[]>();
  const cluster = new LocalCluster({
    folder,
    raftPorts: ports.slice(0, count),
    clientPorts,
    environment: { WALRUS_LOG_LEVEL: "info", ...LONG_FAILURE_TIMEOUT, ...environment },
    ...(options.environmentOf && { environmentOf: options.environmentOf }),
    ...(options.namespaceOf && { namespaceOf: options.namespaceOf }),
    ...(options.dataDirOf && { dataDirOf: options.dataDirOf }),
    ...(options.script && { script: options.script }),
    ...(options.access && { access: options.access }),
    onLine: (nodeId, line) => {
      const lines = logs.get(nodeId) ?? [];
      lines.push(line);
      logs.set(nodeId, lines);
    },
  });
  let isFailed = false;
  try {
    await cluster.start();
    await test({
      cluster,
      nodes: cluster.nodes,
      clientPorts,
      logOf: (nodeId) => logs.get(nodeId) ?? [],
      restart: () => restartAll(cluster),
    });
  } catch (error) {
    isFailed = true;
    showLogs(logs);
    for (const node of cluster.nodes) show(node.options.nodeId, threadsOf(node.pid));
    throw error;
  } finally {
    for (const node of cluster.nodes) node.signal("SIGCONT");
    await killAll(cluster.nodes);
    const isKept = isFailed && Deno.env.get(KEEP_VARIABLE) === "1";
    if (!isKept) await Deno.remove(folder, { recursive: true });
  }
}

function showLogs(logs: ReadonlyMap<number, readonly string[]>): void {
  for (const [nodeId, lines] of logs) show(nodeId, lines.slice(-LOG_LINES_SHOWN_MAX));
}

function show(nodeId: number, lines: readonly string[]): void {
  const text = lines.map((line) => `node ${nodeId} | ${line}\n`).join("");
  Deno.stderr.writeSync(new TextEncoder().encode(text));
}

/**
 * Returns the state and kernel wait channel of each thread of a process, to diagnose a hung node.
 */
function threadsOf(pid: number | null): string[] {
  if (pid === null) return ["its process has ended"];
  try {
    return [...Deno.readDirSync(`/proc/${pid}/task`)].map(({ name }) => {
      const file = (what: string) => Deno.readTextFileSync(`/proc/${pid}/task/${name}/${what}`);
      const state = /^State:\s*(.*)$/m.exec(file("status"))?.[1];
      return `thread ${file("comm").trim()}: ${state}, in ${file("wchan")}`;
    });
  } catch {
    return []; // the process has just exited, or there is no /proc
  }
}

async function restartAll(cluster: LocalCluster): Promise<void> {
  for (const node of cluster.nodes) if (!node.isRunning) node.start();
  for (const node of cluster.nodes) {
    await node.ready({ timeoutMs: READY_TIMEOUT_MS, isReady: cluster.isComplete });
  }
}

/**
 * Returns a function that runs test steps on one cluster. The first failure ends the test and
 * prints the logs.
 */
export function stepsOf(
  t: Deno.TestContext,
): (name: string, run: () => Promise<void>) => Promise<void> {
  return async (name, run) => {
    if (!await t.step(name, run)) throw new Error(`Failed: ${name}`);
  };
}

/** Kills all nodes simultaneously, and waits until their processes have exited. */
export async function killAll(nodes: readonly LocalNode[]): Promise<void> {
  for (const node of nodes) node.signal("SIGKILL");
  await Promise.all(nodes.map((node) => node.exit));
}

/**
 * Returns the memory usage of a node's process in MiB: resident (`VmRSS`), or allocated (`VmData`),
 * which includes untouched buffers.
 */
export async function memoryMiB(node: LocalNode, kind: "VmRSS" | "VmData"): Promise<number> {
  const status = await Deno.readTextFile(`/proc/${node.pid}/status`);
  const match = new RegExp(`^${kind}:\\s+(\\d+) kB$`, "m").exec(status);
  if (match === null) throw new Error(`No ${kind} of process ${node.pid}`);
  return Number(match[1]) / 1024;
}

/**
 * Registers a test for each storage backend. If io_uring is unavailable, its test is skipped with
 * the reason in the name, and CI decides whether that reason is acceptable. `whyNot` is a reason to
 * skip all backends, or `null`.
 */
export async function testOnBackends(
  name: string,
  test: (environment: Record<string, string>) => Promise<void>,
  whyNot: string | null = null,
): Promise<void> {
  const noUring = await whyNoUring();
  for (const { name: backend, environment } of BACKENDS) {
    const reason = whyNot ?? (backend === "io_uring" ? noUring : null);
    Deno.test({ ...skippable(`${name} (${backend})`, reason), fn: () => test(environment) });
  }
}

async function whyNoUring(): Promise<string | null> {
  const directory = await Deno.makeTempDir({ prefix: "walrus-test-" });
  const disk = await openDisk({ directory, disableUring: false });
  await disk.close();
  await Deno.remove(directory, { recursive: true });
  return disk.backend === "io_uring" ? null : disk.reason;
}
