import assert from "node:assert/strict";
import { makeCertificates } from "../../tests/cluster/certificates.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import {
  inFolder,
  skippable,
  WHY_NOT_LINUX,
  whyNotInstalled,
} from "../../tests/helpers/world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { parseAddress } from "../../world/network.ts";
import { parseEndpoints } from "./addresses.ts";
import { WalrusClient } from "../client.ts";
import { NodeNetwork } from "./node_network.ts";
import { LOOKUP_REUSE_MS, NodeSelector } from "./node_selector.ts";

Deno.test("NodeSelector follows the addresses of a name, and keeps their order", async () => {
  let ips = ["a", "b"];
  const clock = new SimClock();
  const nodes = new NodeSelector(parseEndpoints("db:1"), clock, () => Promise.resolve(ips));
  const located = async () => {
    await clock.runFor(LOOKUP_REUSE_MS);
    await nodes.locate(nodes.candidates()[0]!);
    return nodes.candidates().map(({ ip }) => ip);
  };
  assert.deepEqual(await located(), ["a", "b"]);
  ips = ["d", "b", "c"];
  assert.deepEqual(await located(), ["d", "b", "c"]);
  ips = ["c", "b"];
  assert.deepEqual(await located(), [undefined, "b", "c"]);
});

Deno.test("NodeSelector gives each node an address of both IP versions, with one lookup", async () => {
  const cases = {
    "::1 1": ["::1 1"],
    "::1 ::2 ::3 1 2": ["::1 1", "::2 2", "::3 1"],
    "1 2 ::1 ::2 ::3": ["1 ::1", "2 ::2", "1 ::3"],
    "::1 1 2": ["1 ::1", "2 ::1"],
    "1": ["1 undefined"],
  };
  for (const [ips, wanted] of Object.entries(cases)) {
    let lookups = 0;
    const nodes = new NodeSelector(parseEndpoints("db:1"), new SimClock(), () => {
      lookups++;
      return Promise.resolve(ips.split(" "));
    });
    await nodes.discover();
    const located = await Promise.all(nodes.candidates().map((node) => nodes.locate(node)));
    assert.deepEqual(located.map(({ fallbackIp, ip }) => `${ip} ${fallbackIp}`), wanted);
    assert.equal(lookups, 1);
  }
});

Deno.test("NodeNetwork connects to the fallback address if the first one fails", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = {
    host: "db.invalid",
    ip: "::1",
    fallbackIp: "127.0.0.1",
    port: listener.addr.port,
  };
  (await new NodeNetwork().connect(address, { timeoutMs: 60_000 })).close();
});

Deno.test({
  ...skippable("WalrusClient fails over from a hung node behind one name", WHY_NOT_LINUX),
  async fn() {
    await using node = await startTestNode();
    const { port } = parseAddress(node.address)!;
    using _hung = Deno.listen({ hostname: "127.0.0.2", port });
    const network = new NodeNetwork();
    network.addressesOf = () => Promise.resolve(["127.0.0.2", "127.0.0.1"]);
    const options = { network, connectTimeoutMs: 2000, timeoutMs: 60_000 };
    await using text = await WalrusClient.connect(`db.invalid:${port}`, options);
    await text.register("t");
    await using http = new WalrusClient(`db.invalid:${port}`, options);
    assert.partialDeepStrictEqual(await http.produce("t", "x"), { partition: 0, offset: 0 });
  },
});

Deno.test({
  ...skippable("NodeNetwork verifies the name, not the chosen address", whyNotInstalled("openssl")),
  fn: () =>
    inFolder(async (folder) => {
      const files = await makeCertificates(folder); // for 127.0.0.1
      const read = (path: string) => Deno.readTextFileSync(path);
      const identity = { cert: read(files.certificate), key: read(files.key) };
      const server = Deno.serve(
        { hostname: "127.0.0.1", port: 0, ...identity, onListen() {} },
        () => new Response(),
      );
      const network = new NodeNetwork({ authority: read(files.authority) });
      const connect = (host: string) => {
        const address = { host, ip: "::1", fallbackIp: "127.0.0.1", port: server.addr.port };
        return network.connect(address, { timeoutMs: 60_000 });
      };
      (await connect("127.0.0.1")).close();
      await assert.rejects(connect("db.invalid"), { code: "PeerCertificate" });
      await server.shutdown();
    }),
});
