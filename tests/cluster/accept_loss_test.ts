import assert from "node:assert/strict";
import type { LocalNode } from "../../tools/local/local_node.ts";
import {
  drainTopic,
  killAll,
  nodesOf,
  pause,
  READY_TIMEOUT_MS,
  registerTopics,
  requestHttp,
  requestOnce,
  stateOf,
  until,
  withCluster,
} from "./mod.ts";

const ENVIRONMENT = { WALRUS_MONITOR_CHECK_MS: "500" };
const LONG_BYTES = 2 * 1024 * 1024;
/** Longer than a successful segment recovery takes. */
const STUCK_MS = 3000;

/**
 * Flips a bit in the last occurrence of `text` on disk, so that the node can't determine its log
 * end offset.
 */
async function corruptLast(dataDir: string, text: string): Promise<void> {
  let isFound = false;
  for await (const { name } of Deno.readDir(dataDir)) {
    if (!name.startsWith("data-")) continue;
    const bytes = await Deno.readFile(`${dataDir}/${name}`);
    // Latin-1 has one character per byte, so string indexes equal byte offsets.
    const at = new TextDecoder("latin1").decode(bytes).lastIndexOf(text);
    if (at < 0) continue;
    using file = await Deno.open(`${dataDir}/${name}`, { write: true });
    await file.seek(at, Deno.SeekMode.Start);
    await file.write(Uint8Array.of(bytes[at]! ^ 0x10));
    isFound = true;
  }
  assert.ok(isFound, `${text} in ${dataDir}`);
}

Deno.test("A segment with one dead and one uncertain replica is recovered only after an operator accepts the data loss, and the loss is reported", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const [first, second, third] = running.nodes as [LocalNode, LocalNode, LocalNode];
    const port = second.options.clientPort;
    await registerTopics(port, ["t"]);
    const values = Array.from({ length: 20 }, (_, i) => `entry-${i}-`);
    // Large messages bypass the journal. A corrupt journal would prevent the node from starting.
    values.push("last".repeat(LONG_BYTES / 4));
    for (const value of values) assert.equal(await requestOnce(port, `PUT t ${value}`), "OK");
    const { current_segment: segment } = await stateOf(port, "t");
    const giveUp = () => requestHttp(port, "DELETE /v1/nodes/1?acceptLoss=true");
    await assert.rejects(giveUp(), /node 1 is still running/);
    await registerTopics(port, ["written-later"]);
    await killAll(running.nodes);
    // Node 1's disk is permanently lost. Node 3 can't read the last frame of its log.
    await corruptLast(third.options.dataDir, "lastlast");
    for (const node of [second, third]) node.start();
    for (const node of [second, third]) await node.ready({ timeoutMs: READY_TIMEOUT_MS });
    const tells = () =>
      [2, 3].some((id) =>
        running.logOf(id).some((line) => /failed to recover (a segment|segments)/.test(line))
      );
    await until("the recovery lacks replicas", tells);

    await requestHttp(port, "DELETE /v1/nodes/1");
    await pause(STUCK_MS);
    assert.equal((await stateOf(port, "t")).current_segment, segment, "it is not recovered yet");
    assert.ok((await nodesOf(port)).some(({ id }) => id === first.options.nodeId));

    await giveUp();
    await until("it is sealed", async () => (await stateOf(port, "t")).current_segment > segment);
    const tellsOfIt = (id: number) =>
      running.logOf(id).some((line) => /a node was declared lost.*lostNode/.test(line));
    await until("all nodes log that the loss was accepted", () => [2, 3].every(tellsOfIt));
    const { sealed_segments: counts, segments } = await stateOf(port, "t");
    assert.equal(counts[segment], values.length);
    assert.equal(segments[segment]!.may_have_lost, true);
    await until("the node is gone", async () => (await nodesOf(port)).every(({ id }) => id !== 1));
    assert.equal(await requestOnce(port, "PUT t more"), "OK");
    assert.deepEqual(await drainTopic("t", [port]), [...values, "more"]);
  });
});
