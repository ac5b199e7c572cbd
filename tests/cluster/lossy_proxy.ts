/**
 * A proxy for the Kafka protocol that loses chosen requests and responses.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { connect, createServer, type Socket } from "node:net";
import { decodeResponse, type ReceivedResponse } from "../../server/protocols/kafka/client/mod.ts";
import {
  type ApiName,
  APIS,
  decodeRequest,
  type Request,
  type RequestOf,
} from "../../server/protocols/kafka/frames.ts";
import { until } from "./load.ts";

const HOST = "127.0.0.1";
/** Size of a frame's length prefix. */
const PREFIX_BYTES = 4;

/** Selects the message to lose. TCP loses a message only together with its connection. */
export interface Loss<N extends ApiName = ApiName> {
  readonly api: N;
  readonly message: "request" | "response";
  /** With `client`, the node's side stays open, as it does after a NAT has reset the connection. */
  readonly closes: "both" | "client";
  /** Whether to lose all matching messages. By default, only the first one is lost. */
  readonly isRepeated?: boolean;
  /** Restricts the loss to some messages. `response` is `null` if the message is a request. */
  matches?(request: RequestOf<N>, response: ReceivedResponse<N> | null): boolean;
}

/** A loss that the proxy applies until it is disposed. */
export interface ActiveLoss<N extends ApiName = ApiName> extends Disposable {
  /** The requests that were lost, or whose responses were lost. */
  readonly requests: readonly RequestOf<N>[];
  /** Waits until a message is lost. */
  untilLost(): Promise<void>;
}

/** Forwards connections between two loopback ports. The node must advertise the proxy's port. */
export class LossyProxy implements Disposable {
  readonly #sockets: Set<Socket> = new Set();
  /** The active losses, each with its {@link ActiveLoss.requests}. */
  readonly #losses: Map<Loss, unknown[]> = new Map();
  readonly #server = createServer({ noDelay: true });

  constructor(readonly port: number) {}

  /** Accepts connections, and forwards them to `targetPort`. */
  listen(targetPort: number): Promise<void> {
    this.#server.on("connection", (client) => {
      this.#relay(client, connect({ host: HOST, port: targetPort, noDelay: true }));
    });
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject).listen(this.port, HOST, resolve);
    });
  }

  /** Loses the next message that matches, on any connection. */
  lose<N extends ApiName>(loss: Loss<N>): ActiveLoss<N> {
    const requests: RequestOf<N>[] = [];
    this.#losses.set(loss, requests);
    return {
      requests,
      untilLost: () => until(`a ${loss.api} ${loss.message} is lost`, () => requests.length > 0),
      [Symbol.dispose]: () => this.#losses.delete(loss),
    };
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #relay(client: Socket, node: Socket): void {
    /** The requests in flight, by correlation id. */
    const inFlight = new Map<number, Request>();
    let loss: Loss | null = null;
    for (const socket of [client, node]) {
      this.#sockets.add(socket);
      socket.on("error", () => {}); // "close" follows.
      socket.on("close", () => this.#sockets.delete(socket));
    }
    client.on("close", () => loss?.closes === "client" || node.end());
    node.on("close", () => client.end());
    onFrames(client, (frame) => {
      // Clients probe with versions of ApiVersions that the node doesn't support.
      if (frame.readInt16BE(PREFIX_BYTES) !== APIS.ApiVersions.key) {
        const request = decodeRequest(frame.subarray(PREFIX_BYTES));
        inFlight.set(request.correlationId, request);
        loss ??= this.#takeLoss(request, null);
      }
      if (loss === null) node.write(frame);
      else client.destroy();
    });
    onFrames(node, (frame) => {
      const correlationId = frame.readInt32BE(PREFIX_BYTES);
      const request = inFlight.get(correlationId);
      inFlight.delete(correlationId);
      if (client.destroyed) return;
      if (request !== undefined) loss = this.#takeLoss(request, frame.subarray(PREFIX_BYTES));
      if (loss === null) client.write(frame);
      else client.destroy();
    });
  }

  /** Returns the loss that applies to a request, or to its response if that is not `null`. */
  #takeLoss(request: Request, responseBytes: Uint8Array | null): Loss | null {
    const message = responseBytes === null ? "request" : "response";
    for (const [loss, requests] of this.#losses) {
      if (loss.api !== request.api || loss.message !== message) continue;
      const response = responseBytes && decodeResponse(request, responseBytes);
      if (loss.matches?.(request.body, response) === false) continue;
      requests.push(request.body);
      if (!loss.isRepeated) this.#losses.delete(loss);
      return loss;
    }
    return null;
  }
}

/** Calls `onFrame` with each complete frame, including its length prefix. */
function onFrames(socket: Socket, onFrame: (frame: Buffer) => void): void {
  let buffered = Buffer.alloc(0);
  socket.on("data", (bytes: Buffer) => {
    buffered = Buffer.concat([buffered, bytes]);
    while (buffered.length >= PREFIX_BYTES) {
      const end = PREFIX_BYTES + buffered.readInt32BE(0);
      if (buffered.length < end) return;
      onFrame(buffered.subarray(0, end));
      buffered = buffered.subarray(end);
    }
  });
}
