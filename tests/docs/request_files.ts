/**
 * Finds the files that a request passes: a cluster of three nodes runs in this process, and V8 counts which functions are
 * called. What nodes do all the time, such as Raft's heartbeats, isn't in each of many repetitions, and is left out.
 *
 *     deno run -A tests/docs/request_files.ts    corrects the table in spec/ARCHITECTURE.md
 *
 * @module
 */

import { type Profiler, Session } from "node:inspector";
import { fileURLToPath } from "node:url";
import { WalrusClient } from "../../client/mod.ts";
import { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { type Address, assert, formatAddress } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";
import { recordedBatches } from "../helpers/records/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";

const ROOT = new URL("../../", import.meta.url);
const ARCHITECTURE = fileURLToPath(new URL("spec/ARCHITECTURE.md", ROOT));
const REPETITIONS = 100;
const TIMEOUT_MS = 30_000;
const TOPIC = "files";
const GROUP = "group";

/** The files of each request, by the request's name, in the order of the table's columns. */
export type RequestFiles = ReadonlyMap<string, ReadonlySet<string>>;

/** Counts calls since the last time that it was asked. */
class CalledFiles {
  readonly #session = new Session();

  constructor() {
    this.#session.connect();
  }

  async start(): Promise<void> {
    await this.#post("Profiler.enable");
    await this.#post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  }

  async take(): Promise<Set<string>> {
    const { result } = await this.#post("Profiler.takePreciseCoverage") as {
      result: Profiler.ScriptCoverage[];
    };
    const called = result.filter(({ functions }) =>
      functions.some(({ functionName, ranges }) => functionName !== "" && ranges[0]!.count > 0)
    );
    return new Set(called.map(({ url }) => url.replace(ROOT.href, "")).filter(isOfNodes));
  }

  #post(method: string, parameters: object = {}): Promise<unknown> {
    return new Promise((resolve, reject) =>
      this.#session.post(
        method,
        parameters,
        (error, result) => error ? reject(error) : resolve(result),
      )
    );
  }
}

/** `world/` and the codec of clients are everywhere. The clients run in this process, too. */
function isOfNodes(path: string): boolean {
  return /^(server|storage|raft)\//.test(path) && !/\/(mod|kafka\/client\/\w+)\.ts$/.test(path);
}

/** A client that sends a request again and again. Only one is connected at a time: a node looks after all of them. */
interface Sender {
  ask: () => Promise<unknown>;
  close: () => Promise<void> | void;
}

/** How each request is sent to the node at an address. */
const SENDERS: Readonly<Record<string, (to: Address) => Promise<Sender>>> = {
  async Produce(to) {
    const kafka = await connectKafka(to);
    const [batch] = await recordedBatches();
    const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records: batch!.records }] }];
    const ask = () => kafka.ask("Produce", 9, { acks: -1, timeoutMs: TIMEOUT_MS, topicData });
    return { ask, close: () => kafka.close() };
  },
  async Fetch(to) {
    const kafka = await connectKafka(to);
    return { ask: () => kafka.fetch(TOPIC, 0), close: () => kafka.close() };
  },
  async GET(to) {
    const client = await WalrusClient.connect(formatAddress(to));
    return { ask: () => client.get(TOPIC), close: () => client.close() };
  },
  POST(to) {
    const ask = async () => {
      const response = await fetch(`http://${formatAddress(to)}/v1/topics/${TOPIC}/messages`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ value: "text" }),
      });
      assert(response.ok, await response.text());
    };
    return Promise.resolve({ ask, close: () => {} });
  },
  async JoinGroup(to) {
    const any = await connectKafka(to);
    let found = await any.ask("FindCoordinator", 2, { key: GROUP });
    while (found.errorCode !== 0) found = await any.ask("FindCoordinator", 2, { key: GROUP });
    any.close();
    const kafka = await connectKafka(found);
    const group = {
      groupId: GROUP,
      protocolType: "consumer",
      sessionTimeoutMs: TIMEOUT_MS,
      rebalanceTimeoutMs: TIMEOUT_MS,
      protocols: [{ name: "any", metadata: new Uint8Array(0) }],
    };
    const ask = async () => {
      const { memberId } = await kafka.ask("JoinGroup", 5, { ...group, memberId: "" });
      const { errorCode } = await kafka.ask("JoinGroup", 5, { ...group, memberId });
      assert(errorCode === 0, `the member has joined: ${errorCode}`);
      await kafka.ask("LeaveGroup", 3, { groupId: GROUP, members: [{ memberId }] });
    };
    return { ask, close: () => kafka.close() };
  },
};

async function connectKafka(to: Address): Promise<KafkaConnection> {
  return new KafkaConnection(await new RealNetwork().connect(to, { timeoutMs: TIMEOUT_MS }));
}

/** Starts a cluster, and follows each request through it. */
export async function findRequestFiles(): Promise<RequestFiles> {
  await using first = await startTestNode({ replicationFactor: 3, groupInitialDelayMs: 0 });
  const join = { join: first.node.raftAddress, replicationFactor: 3, groupInitialDelayMs: 0 };
  await using _second = await startTestNode({ nodeId: 2, ...join });
  await using _third = await startTestNode({ nodeId: 3, ...join });
  const client = await WalrusClient.connect(first.address);
  while ((await client.http<{ nodes: unknown[] }>("GET /v1/nodes")).nodes.length < 3);
  await client.register(TOPIC);
  await client.close();
  const called = new CalledFiles();
  await called.start();
  const files = new Map<string, ReadonlySet<string>>();
  for (const [name, open] of Object.entries(SENDERS)) {
    const { ask, close } = await open(first.node.clientAddress);
    await ask();
    let common: ReadonlySet<string> | null = null;
    for (let i = 0; i < REPETITIONS; i++) {
      await called.take();
      await ask();
      const now = await called.take();
      common = common === null ? now : common.intersection(now);
    }
    files.set(name, common!);
    await close();
  }
  return files;
}

/**
 * Corrects the table of a document: removes marks of requests that don't pass a row's file. A row without marks gets those of
 * all requests that do. (Some only ask a file whether it has something to do. They needn't be marked.)
 */
export function correctTable(markdown: string, files: RequestFiles): string {
  const requests = [...files.values()];
  return markdown.replace(/^\| `([\w/]+\.ts)` .*\|$/gm, (row, path: string) => {
    const cells = row.split("|");
    if (cells.length !== requests.length + 4) return row; // another table
    const isNew = !cells.some((cell) => cell.trim() === "x");
    const marks = requests.map((paths, i) => {
      const cell = cells[i + 3]!;
      return paths.has(path) ? isNew ? " x".padEnd(cell.length) : cell : " ".repeat(cell.length);
    });
    return [...cells.slice(0, 3), ...marks, ""].join("|");
  });
}

if (import.meta.main) {
  const text = await Deno.readTextFile(ARCHITECTURE);
  await Deno.writeTextFile(ARCHITECTURE, correctTable(text, await findRequestFiles()));
}
