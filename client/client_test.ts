import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { RealNetwork } from "../world/real/network.ts";
import { sleep } from "../world/clock.ts";
import { WalrusClient } from "./client.ts";
import {
  BufferFullError,
  ClientClosedError,
  ConnectError,
  InvalidRequestError,
  OutcomeUnknownError,
  ProtocolError,
  RequestTimeoutError,
  ServerError,
  UnavailableError,
  UnknownTopicError,
} from "./common/errors.ts";
import { Bench, TIMEOUT_MS } from "../tests/helpers/client/client_bench.ts";
import { FakeNode, LONG_TIMEOUT } from "../tests/helpers/client/mod.ts";

Deno.test("WalrusClient registers topics, produces and consumes messages, and reads reports", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  strictEqual(client.address, "a:9091");
  await bench.run(client.register("t"));
  await bench.run(client.put("t", "text"));
  await bench.run(client.put("t", Uint8Array.of(0, 255, 10)));
  await bench.run(client.put("t", ""));
  await bench.run(client.put("t", "größer 🎉"));
  deepStrictEqual(await bench.run(client.get("t")), new TextEncoder().encode("text"));
  deepStrictEqual(await bench.run(client.get("t")), Uint8Array.of(0, 255, 10));
  deepStrictEqual(await bench.run(client.get("t")), new Uint8Array(0));
  deepStrictEqual(await bench.run(client.get("t")), new TextEncoder().encode("größer 🎉"));
  strictEqual(await bench.run(client.get("t")), null);
  strictEqual((await bench.run(client.state("t"))).current_segment, 1);
  strictEqual((await bench.run(client.metrics())).state, "Leader");
  await bench.run(client.close());
});

Deno.test("WalrusClient preserves the order of calls and pipelines them", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  const texts = Array.from({ length: 5000 }, (_, i) => `message ${i}`);
  const puts = [client.register("t"), ...texts.map((text) => client.put("t", text))];
  await bench.run(Promise.all(puts));
  deepStrictEqual(bench.a.texts("t"), texts);
  ok(bench.a.requestsInOneRead > 10, `${bench.a.requestsInOneRead} requests in one read`);
  const got = await bench.run(Promise.all(texts.map(() => client.get("t"))));
  deepStrictEqual(got.map((message) => new TextDecoder().decode(message!)), texts);
});

Deno.test("WalrusClient keeps at most maxInFlight requests in flight", async () => {
  const bench = await Bench.make();
  const client = await bench.connect({ maxInFlight: 4 });
  await bench.run(client.register("t"));
  await bench.run(Promise.all(Array.from({ length: 50 }, (_, i) => client.put("t", `${i}`))));
  ok(bench.a.requestsInOneRead <= 4, `${bench.a.requestsInOneRead} requests in one read`);
  strictEqual(bench.a.texts("t").length, 50);
});

Deno.test("WalrusClient rejects requests beyond maxWaiting", async () => {
  const bench = await Bench.make();
  const client = await bench.connect({ maxWaiting: 2 });
  const calls = [client.register("t"), client.put("t", "1"), client.put("t", "2")];
  await rejects(bench.run(calls[2]!), BufferFullError);
  await bench.run(Promise.all(calls.slice(0, 2)));
  deepStrictEqual(bench.a.texts("t"), ["1"]);
});

Deno.test("WalrusClient rejects with the node's error message", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  await rejects(bench.run(client.put("nobody", "x")), UnknownTopicError);
  await rejects(bench.run(client.get("nobody")), ServerError);
  bench.a.behaviour = "refuse";
  await rejects(bench.run(client.register("t")), /no room for another connection/);
  bench.a.behaviour = "answer";
  await bench.run(client.register("t")); // The connection still works after an ERR.
});

Deno.test("WalrusClient distinguishes an unknown outcome from a rejected request", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  await bench.run(client.register("t"));
  bench.a.behaviour = "doubt";
  await rejects(bench.run(client.put("t", "x")), OutcomeUnknownError);
  deepStrictEqual(bench.a.texts("t"), ["x"]);
  bench.a.behaviour = "answer";
  await bench.run(client.put("t", "y"));
});

Deno.test("WalrusClient rejects invalid requests without sending them", async () => {
  const bench = await Bench.make();
  const client = await bench.connect({ maxFrameBytes: 100 });
  await rejects(client.register("a/b"), InvalidRequestError);
  await rejects(client.put("t", new Uint8Array(95)), /the limit is 100/);
  await rejects(bench.run(client.put("t", "é".repeat(48))), /A message of 96 bytes/);
  for (const text of ["\ud83c", "party 🎉".slice(0, 7)]) {
    const isShown = /A message cannot be encoded as UTF-8: "(party )?\\ud83c" has a lone surrogate/;
    await rejects(client.put("t", text), isShown);
    await rejects(client.produce("t", ["good", text]), InvalidRequestError);
    await rejects(client.register(text), InvalidRequestError);
  }
  await bench.run(client.register("t"));
  await bench.run(client.put("t", new Uint8Array(94)));
});

Deno.test("WalrusClient.put() rejects with an unknown outcome if its response is lost, and is not retried", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  await bench.run(client.register("t"));
  bench.a.behaviour = "close";
  await rejects(bench.run(client.put("t", "once")), OutcomeUnknownError);
  bench.a.behaviour = "answer";
  await bench.run(client.register("t")); // This uses the other node.
  strictEqual(client.address, "b:9091");
  deepStrictEqual([...bench.a.texts("t"), ...bench.b.texts("t")], ["once"]);
});

Deno.test("WalrusClient.get() rejects with an unknown outcome if its response is lost, and is not retried", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  await bench.run(client.register("t"));
  bench.a.behaviour = "close";
  await rejects(bench.run(client.get("t")), /may have skipped a message/);
  strictEqual(bench.b.requests.length, 0);
});

Deno.test("WalrusClient retries idempotent requests on the next node", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  bench.a.behaviour = "close";
  await bench.run(Promise.all([client.register("t"), client.metrics()]));
  strictEqual(client.address, "b:9091");
  deepStrictEqual(bench.b.requests, ["REGISTER t", "METRICS"]);
});

Deno.test("WalrusClient sends only the queued requests to the next node", async () => {
  const bench = await Bench.make();
  const client = await bench.connect({ maxInFlight: 1 });
  await bench.run(client.register("t"));
  bench.b.topics.set("t", { messages: [], cursor: 0 });
  bench.a.behaviour = "close";
  const puts = await bench.run(
    Promise.allSettled([client.put("t", "sent"), client.put("t", "waits")]),
  );
  deepStrictEqual(puts.map((put) => put.status), ["rejected", "fulfilled"]);
  deepStrictEqual(bench.a.texts("t"), ["sent"]);
  deepStrictEqual(bench.b.texts("t"), ["waits"]);
});

Deno.test("WalrusClient fails a request at its deadline, and disconnects from the unresponsive node", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  await bench.run(client.register("t"));
  bench.a.behaviour = "silent";
  const startMs = bench.clock.nowMs();
  await rejects(bench.run(client.put("t", "x")), OutcomeUnknownError);
  strictEqual(Math.round(bench.clock.nowMs() - startMs), TIMEOUT_MS);
  await bench.run(client.metrics());
  strictEqual(client.address, "b:9091");
});

Deno.test("WalrusClient disconnects from an unresponsive node at the first deadline", async () => {
  const bench = await Bench.make();
  for (const node of bench.nodes) node.topics.set("t", { messages: [], cursor: 0 });
  const client = await bench.connect();
  const first = client.put("t", "1");
  while (bench.a.texts("t").length === 0) await bench.clock.step();
  bench.a.behaviour = "hung";
  const second = rejects(client.put("t", "2"), OutcomeUnknownError); // This is sent before the first response.
  await bench.run(first);
  await bench.run(second);
  await bench.run(client.put("t", "3"));
  deepStrictEqual(bench.b.texts("t"), ["3"]);
});

Deno.test("WalrusClient retries requests that had no effect because the node closed the connection", async () => {
  const bench = await Bench.make();
  for (const node of bench.nodes) node.topics.set("t", { messages: [], cursor: 0 });
  const client = await bench.connect();
  bench.a.behaviour = "goodbye";
  const long = rejects(client.put("t", "long"), /too long/);
  const short = ["1", "2", "3"].map((text) => client.put("t", text));
  await bench.run(Promise.all([long, ...short]));
  deepStrictEqual([bench.a.texts("t"), bench.b.texts("t")], [[], ["1", "2", "3"]]);
});

Deno.test("WalrusClient reports why a request could not be sent", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  for (const node of bench.nodes) node.stop();
  await bench.clock.runFor(100);
  await rejects(bench.run(client.put("t", "x")), (error: Error) => {
    ok(error instanceof RequestTimeoutError);
    match(error.message, /could not be sent within 1000 ms.*refused/);
    return true;
  });
});

Deno.test("WalrusClient waits for a node that restarts before the deadline", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  for (const node of bench.nodes) node.stop();
  await bench.clock.runFor(100);
  const put = client.register("t");
  await bench.clock.runFor(300);
  const back = await FakeNode.start(bench.network.host("b"), bench.addresses[1]!);
  await bench.run(put);
  deepStrictEqual(back.requests, ["REGISTER t"]);
});

Deno.test("WalrusClient doesn't reconnect in a tight loop if the node closes each connection", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  for (const node of bench.nodes) node.behaviour = "close";
  await rejects(bench.run(client.metrics()), (error: Error) => {
    ok(error instanceof RequestTimeoutError);
    match(error.message, /Not connected: The node closed the connection/);
    return true;
  });
  const asked = bench.a.requests.length + bench.b.requests.length;
  ok(asked > 2 && asked <= TIMEOUT_MS / 20 + 1, `asked ${asked} times`);
});

Deno.test("WalrusClient fails a request on an invalid response, and closes the connection", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  bench.a.behaviour = "garbage";
  await rejects(bench.run(client.metrics()), ProtocolError);
  bench.a.behaviour = "answer";
  await bench.run(client.metrics());
  strictEqual(client.address, "b:9091");
});

Deno.test("WalrusClient.close() waits for outstanding requests, and rejects new ones", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  const register = client.register("t");
  const close = client.close();
  await rejects(client.put("t", "x"), ClientClosedError);
  await bench.run(close);
  await register;
  await bench.clock.runFor(10);
  strictEqual(bench.network.openStreams, 0);
  strictEqual(bench.clock.pending, 0, "no timer is left behind");
});

Deno.test("WalrusClient.connect() reports the error of each address", async () => {
  const bench = await Bench.make();
  for (const node of bench.nodes) node.stop();
  await rejects(bench.connect(), (error: Error) => {
    ok(error instanceof ConnectError);
    match(error.message, /a:9091.*refused.*b:9091.*refused/);
    return true;
  });
  await rejects(WalrusClient.connect("nonsense"), InvalidRequestError);
  await rejects(WalrusClient.connect(" , "), InvalidRequestError);
});

Deno.test("WalrusClient works over TCP, with messages of all sizes", async () => {
  const node = await FakeNode.start(new RealNetwork(), { host: "127.0.0.1", port: 0 });
  const client = await WalrusClient.connect(`127.0.0.1:${node.address.port}`, LONG_TIMEOUT);
  await client.register("t");
  const sizes = [0, 1, 700, 70_000, 3_000_000, 5];
  const messages = sizes.map((size, i) => new Uint8Array(size).fill(i + 1));
  await Promise.all(messages.map((message) => client.put("t", message)));
  deepStrictEqual(await Promise.all(messages.map(() => client.get("t"))), messages);
  await client.close();
  node.stop();
});

Deno.test("WalrusClient over TCP detects a closed port, and a node that stops", async () => {
  const node = await FakeNode.start(new RealNetwork(), { host: "127.0.0.1", port: 0 });
  const address = `127.0.0.1:${node.address.port}`;
  const client = await WalrusClient.connect(address, LONG_TIMEOUT);
  await client.register("t");
  node.behaviour = "close";
  await rejects(client.put("t", "x"), OutcomeUnknownError);
  node.stop();
  await client.close();
  await rejects(WalrusClient.connect(address, LONG_TIMEOUT), /refused/);
});

Deno.test("WalrusClient.close() cancels connection attempts", async () => {
  const bench = await Bench.make();
  const wires = bench.network.host("client");
  let isDown = false;
  let connects = 0;
  const client = await bench.connect({
    network: {
      connect: async (...args) => {
        connects++;
        if (!isDown) return await wires.connect(...args);
        await sleep(bench.clock, 1.1 * TIMEOUT_MS);
        throw new Error("no route");
      },
    },
  });
  isDown = true;
  bench.a.stop();
  await bench.clock.runFor(100);
  await rejects(bench.run(client.put("t", "x")), RequestTimeoutError);
  await bench.run(client.close());
  const before = connects;
  await bench.clock.runFor(10_000);
  strictEqual(connects, before);
});

Deno.test("WalrusClient sends a request to another node if the first one is unavailable", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  for (const node of bench.nodes) node.topics.set("t", { messages: [], cursor: 0 });
  bench.a.behaviour = "unable";
  await bench.run(Promise.all(["1", "2", "3"].map((text) => client.put("t", text))));
  strictEqual(client.address, "b:9091");
  deepStrictEqual([bench.a.texts("t"), bench.b.texts("t")], [[], ["1", "2", "3"]]);
  bench.b.behaviour = "unable";
  await bench.run(rejects(client.put("t", "4"), UnavailableError));
  strictEqual(bench.a.requests.length, 4, "each was asked once");
});

Deno.test("WalrusClient doesn't retry a rejected request after a later one has taken effect", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  for (const node of bench.nodes) node.topics.set("t", { messages: [], cursor: 0 });
  bench.a.behaviour = "unable";
  const first = rejects(client.put("t", "first"), UnavailableError);
  while (bench.a.requests.length === 0) await bench.clock.step();
  bench.a.behaviour = "answer";
  await bench.run(Promise.all([first, client.put("t", "second")]));
  deepStrictEqual([bench.a.texts("t"), bench.b.texts("t")], [["second"], []]);
});

Deno.test("WalrusClient accepts timeouts that exceed the runtime's maximum timer delay", async () => {
  const bench = await Bench.make();
  const delays: number[] = [];
  const clock = {
    nowMs: () => bench.clock.nowMs(),
    wallMs: () => bench.clock.wallMs(),
    soon: (task: () => void) => bench.clock.soon(task),
    scheduler: bench.clock.scheduler,
    after: (delayMs: number, task: () => void) => {
      delays.push(delayMs);
      return bench.clock.after(delayMs, task);
    },
  };
  for (const limitMs of [Number.MAX_SAFE_INTEGER, Infinity]) {
    const limits = { timeoutMs: limitMs, connectTimeoutMs: limitMs };
    const client = await bench.connect({ ...limits, clock });
    await bench.run(client.metrics());
    await client.close();
  }
  ok(delays.length >= 4 && delays.every((delayMs) => delayMs < 2 ** 31), `${delays}`);
});
