import { deepStrictEqual, match, rejects } from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { WalrusClient } from "./client.ts";
import type { ClientOptions } from "./transport/client_options.ts";
import { ConnectError, InvalidRequestError } from "./common/errors.ts";
import { Bench } from "../tests/helpers/client/client_bench.ts";
import { LONG_TIMEOUT } from "../tests/helpers/client/mod.ts";

Deno.test("WalrusClient sends the password first on each connection", async () => {
  const bench = await Bench.make();
  const client = await bench.connect({ password: "open sesame" });
  await bench.run(client.register("t"));
  deepStrictEqual(bench.a.requests, ["AUTH open sesame", "REGISTER t"]);
  bench.a.dropConnections();
  await bench.run(client.register("t"));
  deepStrictEqual(bench.b.requests, ["AUTH open sesame", "REGISTER t"]);
});

Deno.test("WalrusClient sends PING after the password only if it has other addresses", async () => {
  const bench = await Bench.make();
  const pings = async (options: ClientOptions, nodes: number) => {
    const before = bench.a.pings;
    await bench.connect(options, bench.addresses.slice(0, nodes));
    return bench.a.pings - before;
  };
  deepStrictEqual(await pings({}, 1), 0);
  deepStrictEqual(await pings({ password: "x" }, 1), 0);
  deepStrictEqual(await pings({}, 2), 1);
  deepStrictEqual(await pings({ password: "x" }, 2), 1);
});

Deno.test("WalrusClient.connect() fails with the reason if the server uses another protocol", async () => {
  const reasons = [
    ["tls", /a:9091: The node uses TLS: connect with/],
    ["garbage", /a:9091: The server uses a different protocol: is this a Walrus client port\?/],
    ["hung", /a:9091: no response within 2000 ms/],
  ] as const;
  for (const [behaviour, reason] of reasons) {
    for (const options of [{}, { password: "x" }]) {
      for (const count of [1, 2]) {
        const bench = await Bench.make();
        for (const node of bench.nodes) node.behaviour = behaviour;
        const connecting = bench.connect(options, bench.addresses.slice(0, count));
        await rejects(connecting, (error: Error) => {
          match(error.message, reason);
          return error instanceof ConnectError;
        });
      }
    }
  }
});

Deno.test("WalrusClient.connect() fails fast on a web server, which rejects its first request", async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const connecting = WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
  await rejects(connecting, /is this a Walrus client port\?/);
  await new Promise((resolve) => server.close(resolve));
});

Deno.test("WalrusClient.connect() fails with the reason if no node accepts its password", async () => {
  const reasons = [
    ["refuse", /a:9091: no room for another connection\./],
    ["close", /a:9091: The connection was closed without a response/],
  ] as const;
  for (const [behaviour, reason] of reasons) {
    const bench = await Bench.make();
    for (const node of bench.nodes) node.behaviour = behaviour;
    await rejects(bench.connect({ password: "x" }), (error: Error) => {
      match(error.message, reason);
      return error instanceof ConnectError;
    });
  }
});

Deno.test("WalrusClient.connect() rejects conflicting options", async () => {
  const bench = await Bench.make();
  await rejects(bench.connect({ tls: {} }), InvalidRequestError);
});

Deno.test("WalrusClient skips a node that accepts connections but doesn't respond", async () => {
  const bench = await Bench.make();
  for (const node of bench.nodes) node.topics.set("t", { messages: [], cursor: 0 });
  bench.a.behaviour = "hung";
  const client = await bench.connect();
  await bench.run(client.put("t", "x"));
  deepStrictEqual([bench.a.texts("t"), bench.b.texts("t")], [[], ["x"]]);
  bench.b.behaviour = "hung";
  await rejects(
    bench.connect(),
    /a:9091: no response within 2000 ms.*b:9091: no response within 2000 ms/,
  );
});
