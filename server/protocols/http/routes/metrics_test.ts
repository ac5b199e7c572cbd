import assert from "node:assert/strict";
import { startTestNode } from "../../../../tests/helpers/test_node.ts";

Deno.test("/metrics and /v1/metrics have the same samples, and METRICS has only Raft's keys", async () => {
  await using started = await startTestNode();
  const { broker } = started.node;
  const get = async (path: string) =>
    await (await fetch(`http://${started.address}${path}`)).text();
  await broker.register("logs");
  await broker.put("logs", [new Uint8Array(1), new Uint8Array(1)]);
  const text = await get("/metrics");
  const json = JSON.parse(await get("/v1/metrics"));
  for (
    const line of [
      'walrus_partition_high_watermark{topic="logs",partition="0"} 2',
      'walrus_partition_shared_cursor_lag_records{topic="logs",partition="0"} 2',
      'walrus_partition_offline{topic="logs",partition="0"} 0',
      "walrus_raft_is_leader 1",
      "walrus_produced_records_total 2",
    ]
  ) assert.ok(text.includes(`\n${line}\n`), `${line} in ${text}`);
  assert.doesNotMatch(text, /walrus_backup|walrus_peer_up/);
  assert.deepEqual(
    Object.keys(json),
    [...new Set(text.match(/^\w+/gm))],
  );
  assert.equal(json.walrus_produced_records_total, 2);
  assert.equal(
    Object.keys(await broker.raftReport()).join(" "),
    "id state current_term current_leader last_log_index last_applied membership_config replication",
  );
  assert.equal(JSON.parse(await get("/v1/node")).raftLeader, 1);
});
