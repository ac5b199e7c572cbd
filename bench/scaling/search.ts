/**
 * Searches a large topic as the web console does. Requires Linux.
 *
 * Usage: deno task benchmarks search [MESSAGES]
 *
 * One node holds ten million JSON messages in six partitions. The benchmark prints the time to the first matches, the
 * scan rate, another client's append latency, and the node's CPU time after a search is cancelled.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { setTimeout as sleep } from "node:timers/promises";
import { WalrusClient } from "../../client/mod.ts";
import type { MessagePage } from "../../server/protocols/http/api.ts";
import { withCluster } from "../../tests/cluster/mod.ts";

const MESSAGES = Number(Deno.args[0] ?? 10_000_000);
const PARTITIONS = 6;
const BATCH_MESSAGES = 500;
/** The messages are one millisecond apart. */
const FIRST_MS = Date.now() - MESSAGES;
const PHASE_MS = 4000;

async function fill(client: WalrusClient): Promise<void> {
  await client.register("orders", { partitions: PARTITIONS });
  await Promise.all(Array.from({ length: PARTITIONS }, async (_, partition) => {
    for (let id = partition; id < MESSAGES;) {
      const batch = [];
      for (; batch.length < BATCH_MESSAGES && id < MESSAGES; id += PARTITIONS) {
        batch.push({
          key: `customer-${id % 10_000}`,
          value: `{"id":${id},"status":"paid","items":[{"sku":"sku${id % 1000}","count":2}]}`,
          headers: [{ name: "trace", value: `t${id}` }],
          timestampMs: FIRST_MS + id,
        });
      }
      await client.produce(`orders/${partition}`, batch);
    }
  }));
}

/** Pages backwards until the first match, or until `signal` aborts. Returns the number of scanned messages. */
async function search(url: string, signal: AbortSignal | null = null): Promise<number> {
  let scanned = 0;
  try {
    for (let cursor = "", scanMs = 100;; scanMs = Math.min(2 * scanMs, 1000)) {
      const response = await fetch(`${url}&limit=200&scanMs=${scanMs}${cursor}`, { signal });
      if (!response.ok) throw new Error(await response.text());
      const page: MessagePage = await response.json();
      scanned += page.scanned;
      if (page.messages.length > 0) return scanned;
      if (page.isEnd && signal === null) throw new Error(`no message matches ${url}`);
      cursor = page.isEnd ? "" : `&before=${page.before}`;
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
    return scanned;
  }
}

async function appendLatency(client: WalrusClient): Promise<string> {
  const times: number[] = [];
  for (const endMs = performance.now() + PHASE_MS; performance.now() < endMs; await sleep(2)) {
    const startMs = performance.now();
    await client.put("other", "message");
    times.push(performance.now() - startMs);
  }
  times.sort((a, b) => a - b);
  const at = (fraction: number) => times[Math.floor(fraction * times.length)]!.toFixed(1);
  return `append p50 ${at(0.5)} ms, p99 ${at(0.99)} ms`;
}

/** Returns the CPU time of a process's main thread in the next 400 ms. */
async function cpuMsOf(pid: number): Promise<number> {
  const read = () => parseInt(Deno.readTextFileSync(`/proc/${pid}/schedstat`)) / 1e6;
  const startMs = read();
  await sleep(400);
  return Math.round(read() - startMs);
}

await withCluster({}, async ({ nodes }) => {
  const { clientAddress, pid } = nodes[0]!;
  const url = `http://${clientAddress}/v1/topics/orders/messages?`;
  await using client = await WalrusClient.connect(clientAddress);
  await client.register("other");
  await fill(client);

  const middle = Math.floor(MESSAGES / 2);
  for (
    const [name, query] of Object.entries({
      "a field of 1 in 1,000": "field=items.sku=sku7",
      "a key of 1 in 10,000": "key=customer-7",
      "one header, within a minute": `header=trace=t${middle}&since=${
        FIRST_MS + middle - 30_000
      }&until=${FIRST_MS + middle + 30_000}`,
      "one header, in the oldest message": "header=trace=t0",
    })
  ) {
    const startMs = performance.now(), scanned = await search(url + query);
    console.log(
      `${name}: first match after ${
        Math.round(performance.now() - startMs)
      } ms, ${scanned} scanned`,
    );
  }

  for (const query of ["key=none", "search=none", "field=items.sku=none"]) {
    console.log(`no search: ${await appendLatency(client)}`);
    const [scanned, latency] = await Promise.all([
      search(url + query, AbortSignal.timeout(PHASE_MS)),
      appendLatency(client),
    ]);
    console.log(`${query}: ${latency}, ${scanned} scanned in ${PHASE_MS} ms`);
  }

  const idleMs = await cpuMsOf(pid!), cancel = new AbortController();
  const response = fetch(`${url}search=none`, { signal: cancel.signal }).catch(() => {});
  const busyMs = await cpuMsOf(pid!);
  cancel.abort();
  console.log(
    `CPU in 400 ms: ${idleMs} ms idle, ${busyMs} ms searching, ${await cpuMsOf(
      pid!,
    )} ms after cancelling`,
  );
  await response;
}, { nodes: 1 });
