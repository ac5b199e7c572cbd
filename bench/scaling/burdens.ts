/**
 * Clients that only cost a node resources: idle ones, and ones that send requests and never read the responses.
 *
 * @module
 */

import { RequestWriter } from "../../client/mod.ts";
import { type Connection, parseAddress } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/** How many requests a client that never reads sends. The responses fill every buffer on the way. */
const DEAF_REQUESTS = 2000;

/** Connections that are open until `close()`. */
export class Burden {
  readonly #connections: Connection[] = [];

  /** Opens `count` connections that send nothing. */
  static async idle(address: string, count: number): Promise<Burden> {
    const burden = new Burden();
    for (let i = 0; i < count; i++) await burden.#connect(address);
    return burden;
  }

  /** Opens connections that ask for a topic's state again and again, and never read a response. */
  static async deaf(address: string, options: { count: number; topic: string }): Promise<Burden> {
    const burden = new Burden();
    const writer = new RequestWriter();
    for (let i = 0; i < DEAF_REQUESTS; i++) writer.addTopicRequest("STATE", options.topic);
    const requests = writer.bytes.slice();
    for (let i = 0; i < options.count; i++) {
      const connection = await burden.#connect(address);
      // The write may stay pending, since the node stops reading from a client that doesn't read.
      connection.write(requests).catch(() => {});
    }
    return burden;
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
