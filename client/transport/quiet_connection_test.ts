import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import type { Connection, Network } from "../../world/mod.ts";
import type { WalrusClient } from "../client.ts";
import { CONNECTION_IDLE_MS } from "./dispatcher.ts";
import { RequestTimeoutError } from "../common/errors.ts";
import { Bench, TIMEOUT_MS } from "../../tests/helpers/client/client_bench.ts";

/** A node behind a load balancer that silently drops connections after an idle timeout. */
class BalancedBench {
  readonly #known: Connection[] = [];
  readonly #forgotten = new Set<Connection>();
  readonly #bench: Bench;

  constructor(bench: Bench) {
    this.#bench = bench;
  }

  connect(): Promise<WalrusClient> {
    const wires = this.#bench.network.host("client");
    const connect: Network["connect"] = async (address, options) => {
      const below = await wires.connect(address, options);
      this.#known.push(below);
      return {
        remote: below.remote,
        read: (space) => below.read(space),
        write: (bytes) => this.#forgotten.has(below) ? Promise.resolve() : below.write(bytes),
        close: () => below.close(),
      };
    };
    return this.#bench.connect({ network: { connect } }, this.#bench.addresses.slice(0, 1));
  }

  forget(): void {
    for (const connection of this.#known) this.#forgotten.add(connection);
  }
}

Deno.test("WalrusClient sends no request on an idle connection that a load balancer has dropped", async () => {
  const bench = await Bench.make();
  const balanced = new BalancedBench(bench);
  const client = await balanced.connect();
  await bench.run(client.register("t"));
  await bench.run(client.put("t", "first"));
  await bench.clock.runFor(CONNECTION_IDLE_MS);
  balanced.forget();
  const startMs = bench.clock.nowMs();
  await bench.run(Promise.all([client.put("t", "second"), client.put("t", "third")]));
  ok(bench.clock.nowMs() - startMs < TIMEOUT_MS);
  await bench.clock.runFor(CONNECTION_IDLE_MS);
  balanced.forget();
  deepStrictEqual(await bench.run(client.get("t")), new TextEncoder().encode("first"));
  deepStrictEqual(bench.a.texts("t"), ["first", "second", "third"]);
  strictEqual(bench.a.connections, 3);
});

Deno.test("WalrusClient sends PING only after an idle period", async () => {
  const bench = await Bench.make();
  const balanced = new BalancedBench(bench);
  const client = await balanced.connect();
  await bench.run(client.register("t"));
  for (let i = 0; i < 10; i++) {
    await bench.clock.runFor(CONNECTION_IDLE_MS / 2);
    await bench.run(client.put("t", `${i}`));
  }
  strictEqual(bench.a.pings, 0);
  await bench.clock.runFor(CONNECTION_IDLE_MS);
  await bench.run(Promise.all([client.put("t", "10"), client.get("t")]));
  await bench.run(client.get("t"));
  deepStrictEqual([bench.a.pings, bench.a.connections], [1, 1]);
});

Deno.test("WalrusClient sends no request if the node doesn't respond after an idle period", async () => {
  const bench = await Bench.make();
  const client = await new BalancedBench(bench).connect();
  await bench.run(client.register("t"));
  await bench.clock.runFor(CONNECTION_IDLE_MS);
  bench.network.partition(["client"], ["a"]);
  await rejects(bench.run(client.put("t", "x")), RequestTimeoutError);
});
