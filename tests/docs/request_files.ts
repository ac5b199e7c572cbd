/**
 * Records the functions that handle a request, using V8's call counts for a three-node cluster in this process. Only
 * functions that run in every repetition count, which excludes background work such as Raft heartbeats.
 *
 *     deno run -A tests/docs/request_files.ts    prints them, to help update docs/internals/architecture.md
 *
 * @module
 */

import { type Profiler, Session } from "node:inspector";
import { WalrusClient } from "../../client/mod.ts";
import { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";
import { recordedBatches } from "../helpers/records/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";

const ROOT = new URL("../../", import.meta.url);
const REPETITIONS = 100;
const TIMEOUT_MS = 30_000;
const TOPIC = "files";

/** Tracks which functions of a node are called. */
class CallRecorder {
  readonly #session = new Session();

  async start(): Promise<void> {
    this.#session.connect();
    await this.#post("Profiler.enable");
    await this.#post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  }

  /** Returns the functions that run in every repetition of `send`, as "path name". */
  async record(send: () => Promise<unknown>): Promise<ReadonlySet<string>> {
    await send(); // the first request also opens the segment
    let common: ReadonlySet<string> | null = null;
    for (let i = 0; i < REPETITIONS; i++) {
      await this.#take();
      await send();
      const called = await this.#take();
      common = common === null ? called : common.intersection(called);
    }
    return common!;
  }

  /** Returns the functions that were called since the previous call. */
  async #take(): Promise<ReadonlySet<string>> {
    const { result } = await this.#post("Profiler.takePreciseCoverage") as {
      result: Profiler.ScriptCoverage[];
    };
    const called = result.flatMap(({ url, functions }) =>
      functions.filter(({ functionName, ranges }) => functionName !== "" && ranges[0]!.count > 0)
        .map(({ functionName }) => `${url.replace(ROOT.href, "")} ${functionName}`)
    );
    return new Set(called.filter((call) => /^(server|storage|raft)\//.test(call)));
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

/** Starts a cluster, and returns the functions that handle each request, by API name. */
export async function findRequestCalls(): Promise<Record<string, ReadonlySet<string>>> {
  await using first = await startTestNode({ replicationFactor: 3 });
  const join = { join: first.node.raftAddress, replicationFactor: 3 };
  await using _second = await startTestNode({ nodeId: 2, ...join });
  await using _third = await startTestNode({ nodeId: 3, ...join });
  const client = await WalrusClient.connect(first.address);
  while ((await client.http<{ nodes: unknown[] }>("GET /v1/nodes")).nodes.length < 3);
  await client.register(TOPIC);
  await client.close();
  const [batch] = await recordedBatches();
  const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records: batch!.records }] }];
  const produce = { acks: -1, timeoutMs: TIMEOUT_MS, topicData };
  const recorder = new CallRecorder();
  await recorder.start();
  const kafka = new KafkaConnection(
    await new RealNetwork().connect(first.node.clientAddress, { timeoutMs: TIMEOUT_MS }),
  );
  try {
    return {
      Produce: await recorder.record(() => kafka.ask("Produce", 9, produce)),
      Fetch: await recorder.record(() => kafka.fetch(TOPIC, 0)),
    };
  } finally {
    kafka.close();
  }
}

if (import.meta.main) {
  for (const [api, calls] of Object.entries(await findRequestCalls())) {
    // deno-lint-ignore no-console
    console.log([api, ...[...calls].sort()].join("\n  "));
  }
}
