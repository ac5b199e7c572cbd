import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { located } from "../../tests/helpers/replication/mod.ts";
import { loopbackPeers } from "../../tests/helpers/rpc/mod.ts";
import type { Peers } from "../rpc/mod.ts";
import type { Clock } from "../../world/mod.ts";
import type { ReplicatedAppend, ReplicateResponse } from "./follower/mod.ts";
import type { Segments } from "./leader/mod.ts";
import { ReplicaCalls, serveReplicas } from "./replica_calls.ts";

/** Sends to a node whose replicas accept everything, except those in `rejecting` and `full`. */
function setUp() {
  /** For each request: the partition, position and record count of each append. */
  const calls: string[][] = [];
  const append = (_from: number, { batch, partition, position }: ReplicatedAppend) => {
    calls.at(-1)!.push(`${partition} ${position} ${batch.count}`);
    const end = position + batch.count;
    const accepted = partition === "rejecting" ? "rejected" : { end, durable: end };
    return Promise.resolve<ReplicateResponse>(partition === "full" ? "failed" : accepted);
  };
  const clock = {} as Clock;
  const endpoints = serveReplicas(fake<Segments>({ replicas: { append } }), clock);
  const peers = loopbackPeers(() => {
    calls.push([]);
    return endpoints;
  }) as Peers;
  const others = new ReplicaCalls({ clock, peers });
  const responses: Record<string, ReplicateResponse> = {};
  const send = (partition: string, position: number, ...entries: string[]) =>
    others.send(
      2,
      { partition, segment: 1, ...located(position, ...entries) },
      (response) => responses[`${partition} ${position}`] = response,
    );
  return { responses, calls, send };
}

const turn = () => new Promise((resolve) => setTimeout(resolve, 0));

Deno.test("ReplicaCalls sends the appends of many segments in one request, each with its own result", async () => {
  const { responses, calls, send } = setUp();
  send("a", 0, "1", "2");
  send("rejecting", 5, "x");
  send("full", 0, "x");
  send("a", 2, "3");
  await turn();
  assert.deepEqual(calls, [["a 0 2", "rejecting 5 1", "full 0 1", "a 2 1"]]);
  assert.deepEqual(responses, {
    "a 0": { end: 2, durable: 2 },
    "rejecting 5": "rejected",
    "full 0": "failed",
    "a 2": { end: 3, durable: 3 },
  });
});

Deno.test("ReplicaCalls splits appends that exceed one request, and preserves their order", async () => {
  const { calls, send } = setUp();
  const long = "x".repeat(700_000);
  send("a", 0, "1");
  send("b", 0, long);
  send("a", 1, "2");
  send("b", 1, long);
  send("a", 2, "3");
  await turn();
  assert.deepEqual(calls, [["a 0 1", "b 0 1", "a 1 1"], ["b 1 1", "a 2 1"]]);
});

Deno.test("ReplicaCalls returns each segment's own result after a very large record", async () => {
  const { responses, send } = setUp();
  send("a", 0, "x".repeat(3_000_000));
  send("b", 0, "1");
  send("c", 7, "1");
  await turn();
  assert.deepEqual(responses, {
    "a 0": { end: 1, durable: 1 },
    "b 0": { end: 1, durable: 1 },
    "c 7": { end: 8, durable: 8 },
  });
});
