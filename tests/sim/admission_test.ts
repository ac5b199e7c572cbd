import assert from "node:assert/strict";
import { STALL_MS_MAX } from "../../server/common/mod.ts";
import { keyedBatch } from "../helpers/messages/mod.ts";
import { connectTo, encodeHttpRequest, type HttpRequest, sendHttp } from "./http_client.ts";
import { SmallNode } from "./small_node.ts";

/** The smallest budget has room for one such message, or request. */
const LONG = "x".repeat(6e6);

/** Sends the first bytes of a request, or all. The client reads nothing. */
async function stall(small: SmallNode, request: HttpRequest, bytes = Infinity): Promise<void> {
  const connection = await small.clock.settle(connectTo(small, "n1"));
  await small.clock.settle(connection.write(encodeHttpRequest(request).subarray(0, bytes)));
  await small.clock.runFor(100);
}

/** Sends a request that must wait until a stalled client is evicted. */
async function sendBehindStalled(small: SmallNode, request: HttpRequest) {
  const response = sendHttp(small, request);
  await small.clock.runFor(1000);
  assert.ok(await small.hasWaiters());
  const short = sendHttp(small, { line: "GET /v1/topics/busy" });
  assert.equal((await small.clock.settle(short, { maxMs: 100 })).status, 200);
  return await small.clock.settle(response, { maxMs: 2 * STALL_MS_MAX.sameOwner });
}

Deno.test("A long job that finds no memory keeps its attempt, and comes after a stalled reader is evicted", async () => {
  const small = await SmallNode.start(1);
  for (const key of ["a", "b"]) {
    await small.append(keyedBatch([{ key, value: LONG }], { codec: "zstd" }));
  }
  const queue = "/v1/topics/busy/queues/q";
  const body = { settings: { attempts: 1 } };
  assert.equal(
    (await small.clock.settle(sendHttp(small, { line: `PUT ${queue}`, body }))).status,
    200,
  );
  await stall(small, { line: `POST ${queue}/take` });
  const { json } = await sendBehindStalled(small, { line: `POST ${queue}/take?waitMs=20000` });
  assert.deepEqual(json.jobs.map(({ attempt, key }: Record<string, unknown>) => [key, attempt]), [[
    "b",
    1,
  ]]);
  await small.finish();
});

Deno.test("A long request comes after a client that has stopped sending is evicted", async () => {
  const small = await SmallNode.start(1);
  const request = { line: "POST /v1/topics/busy/messages?key=k", body: LONG };
  await stall(small, request, 1000);
  const { json } = await sendBehindStalled(small, request);
  assert.equal(json.offset, 0);
  await small.finish();
});
