/**
 * A TCP proxy that adds latency, so that a local client behaves like a distant one.
 *
 * @module
 */

import { connect, createServer, type Server, type Socket } from "node:net";

const HOST = "127.0.0.1";

/** Forwards connections between two loopback ports. Bytes and closes arrive late, and in order. */
export class DelayingProxy {
  readonly port: number;
  readonly #delayMs: number;
  readonly #sockets: Set<Socket> = new Set();
  #server: Server | null = null;

  /** `delayMs` applies to each direction. */
  constructor(port: number, { delayMs }: { delayMs: number }) {
    this.port = port;
    this.#delayMs = delayMs;
  }

  /** Accepts connections, and forwards them to `targetPort`. */
  listen(targetPort: number): Promise<void> {
    const server = createServer({ noDelay: true }, (client) => {
      const target = connect({ host: HOST, port: targetPort, noDelay: true });
      this.#forward(client, target);
      this.#forward(target, client);
    });
    this.#server = server;
    return new Promise((resolve, reject) => {
      server.once("error", reject).listen(this.port, HOST, resolve);
    });
  }

  /** Refuses new connections, as the port of a dead node does. Open connections continue. */
  stopListening(): void {
    this.#server?.close();
    this.#server = null;
  }

  /** Stops listening, and closes all connections. */
  close(): void {
    this.stopListening();
    for (const socket of this.#sockets) socket.destroy();
  }

  #forward(source: Socket, target: Socket): void {
    let previous = Promise.resolve();
    const later = (action: () => void) => {
      const due = new Promise((resolve) => setTimeout(resolve, this.#delayMs));
      previous = previous.then(() => due).then(action);
    };
    this.#sockets.add(source);
    source.on("data", (bytes) => later(() => target.writable && target.write(bytes)));
    source.on("error", () => {}); // "close" follows.
    source.on("close", () => {
      this.#sockets.delete(source);
      later(() => target.end());
    });
  }
}
