/**
 * A test fixture with a client and two fake nodes, in simulated time.
 *
 * @module
 */

import type { Address } from "../../../world/network.ts";
import { SeededRandom, SimClock, SimNetwork } from "../../sim/world/mod.ts";
import { WalrusClient } from "../../../client/client.ts";
import type { ClientOptions } from "../../../client/transport/client_options.ts";
import { FakeNode } from "./fake_node.ts";

const PORT = 9091;
/** The request timeout. */
export const TIMEOUT_MS = 1000;

/** Owns two fake nodes and a simulated host for the client. */
export class Bench {
  readonly clock = new SimClock();
  readonly network = new SimNetwork(this.clock, new SeededRandom("client"));
  readonly addresses = ["a", "b"].map((host) => ({ host, port: PORT }));
  readonly nodes: FakeNode[] = [];

  static async make(): Promise<Bench> {
    const bench = new Bench();
    for (const address of bench.addresses) {
      bench.nodes.push(await FakeNode.start(bench.network.host(address.host), address));
    }
    return bench;
  }

  get a(): FakeNode {
    return this.nodes[0]!;
  }
  get b(): FakeNode {
    return this.nodes[1]!;
  }

  connect(
    options: ClientOptions = {},
    addresses: readonly (Address | string)[] = this.addresses,
  ): Promise<WalrusClient> {
    return this.run(WalrusClient.connect(addresses, {
      timeoutMs: TIMEOUT_MS,
      network: this.network.host("client"),
      clock: this.clock,
      ...options,
    }));
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.clock.settle(promise, { maxMs: 30_000 });
  }
}
