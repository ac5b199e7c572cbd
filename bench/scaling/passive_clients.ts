/**
 * Clients that only consume a node's resources: idle clients, and clients that never read their responses.
 *
 * @module
 */

import { RequestWriter } from "../../client/mod.ts";
import { type Connection, parseAddress } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/** Number of requests from a client that never reads. The responses fill all intermediate buffers. */
const DEAF_REQUESTS = 2000;

/** A set of connections that stay open until `close()`. */
export class PassiveClients {
  readonly #connections: Connection[] = [];

  /** Opens `count` connections that send nothing. */
  static async idle(address: string, count: number): Promise<PassiveClients> {
    const clients = new PassiveClients();
    for (let i = 0; i < count; i++) await clients.#connect(address);
    return clients;
  }

  /** Opens connections that repeatedly request a topic's state, and never read a response. */
  static async deaf(
    address: string,
    options: { count: number; topic: string },
  ): Promise<PassiveClients> {
    const clients = new PassiveClients();
    const writer = new RequestWriter();
    for (let i = 0; i < DEAF_REQUESTS; i++) writer.addTextFrame(`STATE ${options.topic}`);
    const requests = writer.bytes.slice();
    for (let i = 0; i < options.count; i++) {
      const connection = await clients.#connect(address);
      // The write may never complete, because the node applies backpressure to a client that does not read.
      connection.write(requests).catch(() => {});
    }
    return clients;
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  async #connect(address: string): Promise<Connection> {
    const timeout = { timeoutMs: CONNECT_TIMEOUT_MS };
    const connection = await new RealNetwork().connect(parseAddress(address)!, timeout);
    this.#connections.push(connection);
    return connection;
  }
}
