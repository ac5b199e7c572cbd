import assert from "node:assert/strict";
import {
  registerTopics,
  requestOnce,
  samplesOf,
  SHORT_FAILURE_TIMEOUT,
  stateOf,
  until,
  valueOf,
  withCluster,
} from "./mod.ts";

const TOPICS = ["m0", "m1", "m2", "m3"];
const ENTRIES = 60;
const VALUE = "x".repeat(100);
const ENVIRONMENT = {
  ...SHORT_FAILURE_TIMEOUT,
  WALRUS_MAX_SEGMENT_ENTRIES: "25",
  WALRUS_MONITOR_CHECK_MS: "300",
  WALRUS_REPAIR_AFTER_MS: "1500",
};

const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);

Deno.test("Metrics and STATE have correct counts, and report missing replicas while a node is down", async () => {
  await withCluster(ENVIRONMENT, async ({ nodes, clientPorts }) => {
    const [port] = clientPorts as [number];
    await registerTopics(port, TOPICS);
    for (const topic of TOPICS) {
      for (let i = 0; i < ENTRIES; i++) {
        assert.equal(await requestOnce(clientPorts[i % 3]!, `PUT ${topic} ${VALUE}`), "OK");
      }
    }
    const all = async (name: string) =>
      (await Promise.all(clientPorts.map((port) => samplesOf(port, name)))).flat();
    const total = TOPICS.length * ENTRIES;
    assert.equal(sum(await all("walrus_produced_records_total")), total);
    assert.ok(sum(await all("walrus_produced_bytes_total")) >= total * VALUE.length);
    for (const port of clientPorts) {
      assert.ok(await valueOf(port, "walrus_produced_batches_total") > 0);
      assert.ok(await valueOf(port, "walrus_storage_fsyncs_total") > 0);
      for (
        const name of [
          "walrus_produce_duration_seconds",
          "walrus_storage_group_commit_duration_seconds",
        ]
      ) {
        assert.ok(await valueOf(port, `${name}_sum`) > 0);
        assert.ok(await valueOf(port, `${name}_bucket`, { le: "+Inf" }) > 0);
      }
    }
    await until(
      "each topic has one leader, and each node has a lease",
      async () =>
        sum(await all("walrus_leader_partitions")) === TOPICS.length &&
        sum(await all("walrus_leader_lease_valid")) === clientPorts.length,
    );
    await until("no replica lags", async () => {
      const lags = await all("walrus_replication_lag_records");
      return lags.length > 0 && lags.every((lag) => lag === 0);
    });

    await until("no replica is missing", async () => {
      return (await stateOf(port, TOPICS[0]!)).under_replicated_segments === 0;
    });
    const state = JSON.parse(await requestOnce(port, `STATE ${TOPICS[0]}`));
    // On a busy host a follower can briefly appear to be down, which causes an early rollover.
    assert.ok(state.segment_count >= 3 && state.segment_count === state.current_segment);
    let inSealed = 0;
    for (let number = 1; number < state.current_segment; number++) {
      const { count, bytes, state: now } = state.segments[number];
      inSealed += count;
      assert.ok(count <= Number(ENVIRONMENT.WALRUS_MAX_SEGMENT_ENTRIES), `${count} entries`);
      assert.equal(now, "sealed");
      assert.ok(bytes >= count * VALUE.length, `${count} entries, ${bytes} bytes`);
      assert.equal(state.segment_replicas[number].length, 3);
    }
    assert.equal(inSealed, state.last_sealed_entry_offset);
    assert.ok(inSealed >= 2 * Number(ENVIRONMENT.WALRUS_MAX_SEGMENT_ENTRIES), `${inSealed} sealed`);
    const { leader_node: leader } = state;
    const own = JSON.parse(await requestOnce(clientPorts[leader - 1]!, `STATE ${TOPICS[0]}`));
    const sealed = own.last_sealed_entry_offset;
    assert.equal(own.segments[own.current_segment].count, ENTRIES - sealed);

    await nodes[2]!.kill();
    await until("the lag of the dead follower is reported", async () => {
      assert.equal(await requestOnce(port, `PUT ${TOPICS[0]} more`), "OK");
      const lags = (await Promise.all(
        clientPorts.slice(0, 2).map((port) =>
          samplesOf(port, "walrus_replication_lag_records", { peer: "3" })
        ),
      )).flat();
      return lags.some((lag) => lag > 0);
    });
    // No other node can host the replica, so it is reported as missing.
    await until("a missing replica is reported", async () => {
      const { segments, under_replicated_segments: missed } = await stateOf(port, TOPICS[1]!);
      return missed >= 2 && segments["1"]!.under_replicated;
    });
  });
});
