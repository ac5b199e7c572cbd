/**
 * Searches the files of three real nodes and their bucket for deleted values.
 * `tests/sim/operations/erasure_test.ts` covers more scenarios.
 *
 * @module
 */

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { fileURLToPath } from "node:url";
import { killAll, pause, requestHttp, requestOnce, until, withCluster } from "./mod.ts";

const SCRIPT = fileURLToPath(new URL("quick_sweep_node.ts", import.meta.url));
const QUICK = {
  WALRUS_BACKUP_RETENTION_MS: "1000",
  WALRUS_BACKUP_INTERVAL_MS: "1000",
  WALRUS_MAX_SEGMENT_ENTRIES: "4",
  WALRUS_MONITOR_CHECK_MS: "300",
};
/**
 * The values of these topics are deleted. They share files and objects with the values of the topic
 * `kept`.
 */
const ERASED = ["deleted", "expired", "table"];
/**
 * Value sizes that fill one sealed segment and part of the open one. The large value bypasses the
 * journal.
 */
const LENGTHS = [100, 600_000, 100, 100, 100, 100];
/** Interval between searches. A search reads all files, and competes with the nodes for CPU. */
const SEARCH_PAUSE_MS = 500;

const markOf = (topic: string) => `personal data in ${topic};`;
const valueOf = (topic: string, length: number) => "".padEnd(length, markOf(topic));

/** Returns the topics whose values occur in any file under a directory. */
function topicsIn(folder: string, topics: readonly string[]): string[] {
  const found = new Set<string>();
  const search = (path: string) => {
    try {
      if (fs.statSync(path).isDirectory()) {
        for (const name of fs.readdirSync(path)) search(`${path}/${name}`);
        return;
      }
      if (fs.statSync(path).isSocket()) return;
      const bytes = fs.readFileSync(path);
      for (const topic of topics) if (bytes.includes(markOf(topic))) found.add(topic);
    } catch (error) {
      if ((error as { code?: string }).code !== "ENOENT") throw error;
    }
  };
  search(folder);
  return topics.filter((topic) => found.has(topic));
}

/** Appends one message. The idempotency key makes a retry safe. */
function append(port: number, topic: string, message: { key: string; value: string | null }) {
  const headers = { "content-type": "application/json", "idempotency-key": crypto.randomUUID() };
  return until(`${topic} takes a message`, async () => {
    const url = `http://127.0.0.1:${port}/v1/topics/${topic}/messages`;
    const response = await fetch(url, { method: "POST", headers, body: JSON.stringify([message]) });
    assert.ok(response.ok, await response.text());
    return true;
  });
}

Deno.test("No file contains a value that was removed by topic deletion, retention or a tombstone", async () => {
  const bucket = await Deno.makeTempDir({ prefix: "walrus-bucket-" });
  await withCluster({ ...QUICK, WALRUS_BUCKET: `file://${bucket}` }, async (running) => {
    const port = running.clientPorts[0]!;
    const all = [...ERASED, "kept"];
    const folders = [...running.nodes.map(({ options }) => options.dataDir), bucket];
    const register = (line: string) =>
      until(line, async () => await requestOnce(port, `REGISTER ${line}`) === "OK");
    const untilOnly = (topics: readonly string[]) =>
      until(`each folder has only the values of ${topics}`, async () => {
        await pause(SEARCH_PAUSE_MS);
        for (const folder of folders) assert.deepEqual(topicsIn(folder, all), topics, folder);
        return true;
      });
    await register("table cleanup.policy=compact max.compaction.lag.ms=1000");
    for (const topic of ["deleted", "expired", "kept"]) await register(topic);
    for (const [at, length] of LENGTHS.entries()) {
      for (const topic of all) {
        await append(port, topic, { key: `${at}`, value: valueOf(topic, length) });
      }
    }
    await untilOnly(all);

    await until("the topic is deleted", async () => {
      await requestHttp(port, "DELETE /v1/topics/deleted").catch(() => {});
      return (await requestOnce(port, "STATE deleted")).startsWith("ERR unknown topic");
    });
    await register("expired retention.ms=1000");
    for (const at of LENGTHS.keys()) await append(port, "table", { key: `${at}`, value: null });
    await untilOnly(["kept"]);

    await killAll(running.nodes);
    for (const folder of folders) assert.deepEqual(topicsIn(folder, all), ["kept"], folder);
    await running.restart();
    for (const [offset, length] of LENGTHS.entries()) {
      await until(`message ${offset} of the other topic is whole`, async () => {
        const request = `GET /v1/topics/kept/messages?partition=0&offset=${offset}&limit=1`;
        const { messages } = await requestHttp<{ messages: { value: string }[] }>(port, request);
        return messages[0]?.value === valueOf("kept", length);
      });
    }
  }, { script: SCRIPT }).finally(() => Deno.remove(bucket, { recursive: true }));
});
