import assert from "node:assert/strict";
import {
  fetchTopic,
  fetchValues,
  pause,
  produceValues,
  RawClient,
  requestOnce,
  stepsOf,
  STOP_TIMEOUT_MS,
  until,
  withCluster,
} from "./mod.ts";

/** Segments of ten messages, so that almost every batch causes a rollover. */
const STORM = { WALRUS_MAX_SEGMENT_ENTRIES: "10" };

Deno.test("Batches are produced and fetched through every node and across rollovers", async (t) => {
  const step = stepsOf(t);
  await withCluster(STORM, async (running) => {
    const ports = running.clientPorts;
    const clients = await Promise.all(ports.map((port) => RawClient.connect(port)));
    const [client] = clients as [RawClient];
    const written: string[] = [];
    assert.equal(await client.ask("REGISTER t"), "OK");

    await step("a fetch at the high watermark is empty, and one beyond it fails", async () => {
      assert.deepEqual(await fetchValues(ports[1]!, "t", { offset: 0 }), {
        status: 200,
        values: [],
      });
      assert.notEqual((await fetchValues(ports[1]!, "t", { offset: 1 })).status, 200);
    });

    await step("offsets have no gaps, whichever node receives the batch", async () => {
      for (let i = 0; i < 60; i++) {
        const batch = Array.from({ length: 1 + i % 7 }, (_, n) => `${i}.${n}`);
        const through = clients[i % clients.length]!;
        assert.equal(await produceValues(ports[i % ports.length]!, "t", batch), written.length);
        written.push(...batch);
        if (i % 5 === 0) {
          assert.equal(await through.ask(`PUT t single ${i}`), "OK");
          written.push(`single ${i}`);
        }
      }
    });

    await step("no batch spans two segments", async () => {
      const state = JSON.parse(await client.ask("STATE t"));
      const counts: number[] = Object.values(state.sealed_segments);
      assert.ok(counts.length >= 15, `${counts.length} sealed segments`);
      let boundary = 0;
      for (const count of counts) {
        boundary += count;
        // The last message of a segment must be the last message of its batch.
        const batch = /^(\d+)\.(\d+)$/.exec(written[boundary - 1]!);
        if (batch) assert.equal(Number(batch[2]), Number(batch[1]) % 7, `${boundary}: ${batch[0]}`);
      }
    });

    await step("every node returns all messages, with any fetch limits", async () => {
      for (const port of ports) {
        for (
          const limits of ["", "maxBytes=1", "waitMs=0&maxBytes=300"]
        ) {
          assert.deepEqual(await fetchTopic("t", port, limits), written, `${port} ${limits}`);
        }
      }
    });

    await step("large messages and large batches are returned unchanged", async () => {
      const large = ["a".repeat(3_000_000), "b", "c".repeat(900_000), ..."x".repeat(5000)];
      for (const port of ports) {
        assert.equal(await produceValues(port, "t", large), written.length);
        written.push(...large);
      }
      for (const port of ports) assert.deepEqual(await fetchTopic("t", port), written);
      // One segment has 5,003 messages, although the limit is ten.
      const state = JSON.parse(await client.ask("STATE t"));
      assert.ok(Object.values<number>(state.sealed_segments).includes(large.length));
    });

    await step("a fetch doesn't move the shared cursor", async () => {
      for (let i = 0; i < 20; i++) {
        assert.equal(await clients[i % 3]!.ask("GET t"), `OK ${written[i]}`);
        await fetchValues(ports[0]!, "t", { offset: 5 });
      }
    });
    for (const each of clients) each.close();
  });
});

Deno.test("A long poll returns new messages on every node, and nothing after its timeout", async () => {
  await withCluster(STORM, async (running) => {
    const ports = running.clientPorts;
    assert.equal(await requestOnce(ports[0]!, "REGISTER t"), "OK");
    // Rollovers change the leader while clients wait.
    for (let offset = 0; offset < 30; offset++) {
      const waiting = ports.map((port) =>
        fetchValues(port, "t", { offset, query: "waitMs=60000" })
      );
      if (offset % 3 === 0) await pause(20);
      assert.equal(await produceValues(ports[offset % ports.length]!, "t", [`${offset}`]), offset);
      for (const { values } of await Promise.all(waiting)) assert.deepEqual(values, [`${offset}`]);
    }
    const startMs = performance.now();
    const late = await fetchValues(ports[1]!, "t", { offset: 30, query: "waitMs=300" });
    assert.deepEqual(late, { status: 200, values: [] });
    assert.ok(performance.now() - startMs >= 290);
  });
});

Deno.test("A long poll survives a leader failure, and doesn't delay a shutdown", async () => {
  await withCluster({}, async (running) => {
    const ports = running.clientPorts;
    assert.equal(await requestOnce(ports[0]!, "REGISTER t"), "OK");
    const leaderOf = async (port: number) =>
      JSON.parse(await requestOnce(port, "STATE t")).leader_node as number;
    const leader = await leaderOf(ports[0]!);
    const others = running.nodes.filter((_, index) => index !== leader - 1);
    const otherPorts = ports.filter((_, index) => index !== leader - 1);
    const wait = (offset: number) =>
      fetchValues(otherPorts[0]!, "t", { offset, query: "waitMs=60000" });
    const first = wait(0);
    await pause(100);
    await running.nodes[leader - 1]!.kill();
    await until("another leader", async () => await leaderOf(otherPorts[0]!) !== leader);
    await until(
      "the new leader's first message",
      async () => await produceValues(otherPorts[1]!, "t", ["behind it"]) === 0,
    );
    assert.deepEqual((await first).values, ["behind it"]);
    // On a slow host, the node may stop before it receives this request.
    const second = wait(1).then(({ values }) => values, () => []);
    await pause(100);
    const exit = await others[0]!.stop({ timeoutMs: STOP_TIMEOUT_MS });
    assert.deepEqual(exit, { code: 0, signal: null });
    assert.deepEqual(await second, []);
  });
});
