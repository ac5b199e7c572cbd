/**
 * What lies between a client and a simulated cluster: several addresses for a node, load balancers,
 * and proxies that repeat requests.
 *
 * @module
 */

import { HttpConnection } from "../../../client/transport/http_connection.ts";
import { type Address, concatBytes, type Connection, type Network } from "../../../world/mod.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT } from "../machine.ts";
import type { SeededRandom } from "../world/mod.ts";

/**
 * - `nodes`: each address leads to one node. A node may have several.
 * - `connections`: each connection leads to any node.
 * - `requests`: an HTTP proxy sends each request to any node. The client has its URL.
 * - `unannounced`: the same, but the client has only its host and port.
 */
export const FRONTS = ["nodes", "connections", "requests", "unannounced"] as const;

/** The surroundings of one client. */
export interface Surroundings {
  readonly front: typeof FRONTS[number];
  readonly addressCount: number;
  /** The probability that a response is lost, on each hop. */
  readonly lossChance: number;
  /** How often a proxy repeats a request after status 503 or a lost response. */
  readonly proxyRetries: number;
  /** The probability that a proxy sends a request to two nodes at once. */
  readonly hedgeChance: number;
}

const PROXY_TIMEOUT_MS = 30_000;
const ENCODER = new TextEncoder();

/** Draws the surroundings of a client. */
export function drawSurroundings(random: SeededRandom): Surroundings {
  return {
    front: FRONTS[random.below(FRONTS.length)]!,
    addressCount: 1 + random.below(4),
    lossChance: [0, 0, 0.03, 0.15][random.below(4)]!,
    proxyRetries: random.below(3),
    hedgeChance: random.chance(0.3) ? 0.3 : 0,
  };
}

/** The network of a client in its surroundings. */
export class Front implements Pick<Network, "connect"> {
  /** The number of lost responses and repeated requests. */
  readonly counts = { losses: 0, repeats: 0 };
  readonly #cluster: DirectedCluster;
  readonly #random: SeededRandom;
  readonly #shape: Surroundings;

  constructor(cluster: DirectedCluster, options: { random: SeededRandom; shape: Surroundings }) {
    this.#cluster = cluster;
    this.#random = options.random;
    this.#shape = options.shape;
  }

  /** The addresses to give to the client. The port is the index of the address, plus one. */
  get addresses(): string[] {
    const scheme = this.#shape.front === "requests" ? "http://" : "";
    return Array.from({ length: this.#shape.addressCount }, (_, at) => `${scheme}front:${at + 1}`);
  }

  async connect({ port }: Address): Promise<Connection> {
    const { front } = this.#shape;
    if (front === "nodes") return await this.#connectToNode(port - 1);
    return front === "connections" ? await this.#connectToNode() : this.#lossy(this.#proxy());
  }

  async #connectToNode(index = this.#random.below(60)): Promise<Connection> {
    const { machines, network } = this.#cluster;
    const address = { host: machines[index % machines.length]!.host, port: CLIENT_PORT };
    return this.#lossy(await network.host("client").connect(address, { timeoutMs: 2000 }));
  }

  #lossy(connection: Connection): Connection {
    return {
      remote: connection.remote,
      close: () => connection.close(),
      write: (bytes) => connection.write(bytes),
      read: async (into) => {
        const count = await connection.read(into);
        if (count === null || !this.#random.chance(this.#shape.lossChance)) return count;
        this.counts.losses++;
        return null;
      },
    };
  }

  /** Returns a connection to a proxy that buffers each request and each response. */
  #proxy(): Connection {
    let request: Uint8Array = new Uint8Array(0);
    let unread: Uint8Array = new Uint8Array(0);
    let isClosed = false;
    let wake = () => {};
    const respond = (response: Uint8Array) => {
      unread = response;
      wake();
    };
    return {
      remote: "proxy",
      close: () => {
        isClosed = true;
        wake();
      },
      write: (bytes) => {
        request = concatBytes([request, bytes]);
        const text = Buffer.from(request.subarray(0, 4096)).toString("latin1");
        const bodyBytes = Number(/content-length: (\d+)/.exec(text)?.[1]);
        if (!/^[A-Z]+ \//.test(text)) respond(responseOf(400));
        else if (request.length === text.indexOf("\r\n\r\n") + 4 + bodyBytes) {
          void this.#forward(request).then(respond);
          request = new Uint8Array(0);
        }
        return Promise.resolve();
      },
      read: async (into) => {
        while (unread.length === 0 && !isClosed) await new Promise<void>((done) => wake = done);
        if (isClosed) return null;
        const count = Math.min(into.length, unread.length);
        into.set(unread.subarray(0, count));
        unread = unread.subarray(count);
        return count;
      },
    };
  }

  async #forward(request: Uint8Array): Promise<Uint8Array> {
    const { hedgeChance, proxyRetries } = this.#shape;
    for (let retries = 0;; retries++) {
      const copies = Array.from({ length: this.#random.chance(hedgeChance) ? 2 : 1 });
      this.counts.repeats += copies.length - 1 + Math.min(1, retries);
      const response = await Promise.race(copies.map(() => this.#exchange(request)));
      if ((response === null || response.status === 503) && retries < proxyRetries) continue;
      if (response === null) return responseOf(502);
      return concatBytes([ENCODER.encode(response.head), response.body]);
    }
  }

  async #exchange(request: Uint8Array): ReturnType<HttpConnection["exchange"]> {
    const socket = await this.#connectToNode().catch(() => null);
    if (socket === null) return null;
    const connection = new HttpConnection(socket, this.#cluster.clock);
    const response = await connection.exchange([request], { timeoutMs: PROXY_TIMEOUT_MS });
    connection.close();
    return response;
  }
}

function responseOf(status: number): Uint8Array {
  return ENCODER.encode(`HTTP/1.1 ${status} Error\r\ncontent-length: 0\r\n\r\n`);
}
