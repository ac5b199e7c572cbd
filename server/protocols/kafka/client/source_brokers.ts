/**
 * The addresses of a source's brokers, and the connections to them.
 *
 * @module
 */

import { type Address, formatAddress, parseAddress, Semaphore } from "../../../../world/mod.ts";
import { RejectedError, UnavailableError } from "../../../common/mod.ts";
import type { SourceAddress } from "../../../features/mirror/mod.ts";
import { BrokerConnection } from "./broker_connection.ts";
import { handshake, mustBeCluster, type SourceWorld } from "./handshake.ts";
import {
  type Allocate,
  BrokerError,
  DisconnectedError,
  excerpt,
  InvalidResponseError,
  type PipelinedRequests,
  type SourceApi,
  type SourceRequest,
  type SourceResponse,
} from "./source_apis.ts";

const BROKERS_MAX = 1000;
const CONNECTIONS_MAX = 256;
/** Maximum number of addresses that one request tries. The next request begins with the others. */
const ATTEMPTS_MAX = 5;
/**
 * Minimum time between two changes of the broker that supplies metadata, unless it fails, in
 * milliseconds.
 */
const ROTATION_MS_MIN = 10_000;
const ADDRESS = /^[\w.:%[\]-]{1,261}$/;

/** The queue of requests for one connection. */
class Channel {
  readonly turn = new Semaphore(1);
  connection: BrokerConnection | null = null;
  /** Number of requests that are queued or in flight. */
  requests = 0;
  /**
   * The latest failure of the broker. Queued requests share it, so that their timeouts don't add
   * up.
   */
  failure: BrokerError | null = null;
}

/**
 * Routes the requests of one `Source`. Each broker has one connection for fetches, and one for
 * other requests.
 */
export class SourceBrokers {
  readonly #world: SourceWorld;
  readonly #source: SourceAddress;
  readonly #bootstrap: readonly string[];
  readonly #channels = new Map<string, Channel>();
  /** Advertised addresses by broker id, from the latest metadata. */
  #advertised = new Map<number, string>();
  /** Bootstrap and advertised addresses, in order of preference. */
  #candidates: Set<string>;
  #rotatedMs: number;
  #closed: Error | null = null;

  constructor(world: SourceWorld, source: SourceAddress) {
    this.#world = world;
    this.#source = source;
    this.#bootstrap = source.bootstrap.split(",").map((each) => each.trim());
    this.#candidates = new Set(this.#bootstrap);
    this.#rotatedMs = world.clock.nowMs();
  }

  /** Requests metadata, and updates the brokers' addresses. */
  async metadata(
    names: readonly string[] | null,
    options: { allocate?: Allocate } = {},
  ): Promise<SourceResponse<"Metadata"> & { clusterId: string }> {
    const body = { topics: names?.map((name) => ({ name })) ?? null };
    const response = await this.askAny({ api: "Metadata", body, ...options });
    const { brokers } = response;
    const expected = this.#source.clusterId;
    const clusterId = mustBeCluster(response.clusterId, { expected, name: "the source" });
    if (brokers.length === 0 || brokers.length > BROKERS_MAX) {
      this.suspectMetadata();
      throw new BrokerError(
        `the source lists ${brokers.length} brokers; expected 1 to ${BROKERS_MAX}`,
      );
    }
    this.#advertised = new Map(brokers.map((each) => [each.nodeId, addressText(each)]));
    const known = new Set([...this.#bootstrap, ...this.#advertised.values()]);
    this.#candidates = new Set([...this.#candidates, ...known].filter((each) => known.has(each)));
    this.#closeIdle(({ connection }) => !connection?.isReusable);
    return { ...response, clusterId };
  }

  /**
   * Selects another broker for metadata. A broker that is cut off from its controller reports stale
   * leaders.
   */
  suspectMetadata(): void {
    const nowMs = this.#world.clock.nowMs();
    const [first] = this.#candidates;
    if (nowMs - this.#rotatedMs < ROTATION_MS_MIN) return;
    this.#rotatedMs = nowMs;
    this.#demote(first!);
  }

  /** Returns the addresses by broker id. It requests them if one of these brokers is unknown. */
  async addresses(ids: readonly number[]): Promise<ReadonlyMap<number, string>> {
    if (this.#closed !== null) throw this.#closed;
    if (ids.some((id) => id >= 0 && !this.#advertised.has(id))) await this.metadata([]);
    if (ids.some((id) => !this.#advertised.has(id))) this.suspectMetadata();
    return this.#advertised;
  }

  /** Sends a request to the first broker that responds. */
  askAny<N extends SourceApi>(request: SourceRequest<N>): Promise<SourceResponse<N>> {
    return this.withAny((address) => this.ask(address, request));
  }

  /** Tries brokers until one responds. */
  async withAny<Result>(ask: (address: string) => Promise<Result>): Promise<Result> {
    const failures: Error[] = [];
    for (const address of [...this.#candidates].slice(0, ATTEMPTS_MAX)) {
      try {
        return await ask(address);
      } catch (error) {
        if (!(error instanceof BrokerError || error instanceof RejectedError)) throw error;
        failures.push(error);
      }
    }
    throw failures.find((error) => error instanceof RejectedError) ?? failures[0];
  }

  /** Sends a request to one broker. */
  async ask<N extends SourceApi>(
    address: string,
    request: SourceRequest<N>,
  ): Promise<SourceResponse<N>> {
    return (await this.askEach(address, { ...request, bodies: () => [request.body] }))[0]!;
  }

  /** Sends several requests to one broker, in one round trip. */
  async askEach<N extends SourceApi>(
    address: string,
    request: PipelinedRequests<N>,
  ): Promise<SourceResponse<N>[]> {
    const channel = this.#channel(request.api === "Fetch" ? `fetch ${address}` : address);
    const earlierFailure = channel.failure;
    channel.requests++;
    return await channel.turn.take(async () => {
      try {
        if (channel.failure !== earlierFailure) throw channel.failure;
        return await this.#send(request, { address, channel });
      } catch (error) {
        channel.connection?.close();
        if (error instanceof BrokerError || error instanceof RejectedError) this.#demote(address);
        if (error instanceof BrokerError && !(error instanceof InvalidResponseError)) {
          channel.failure = error;
        }
        throw this.#closed ?? error;
      } finally {
        channel.requests--;
      }
    });
  }

  close(): void {
    this.#closed ??= new UnavailableError("the client of the source is closed");
    for (const { connection } of this.#channels.values()) connection?.close(this.#closed);
  }

  async #send<N extends SourceApi>(
    request: PipelinedRequests<N>,
    { address, channel }: { address: string; channel: Channel },
  ): Promise<SourceResponse<N>[]> {
    try {
      if (channel.connection?.isReusable) return await channel.connection.askEach(request);
    } catch (error) {
      // Brokers close idle connections. A retry is safe, because no request writes.
      if (!(error instanceof DisconnectedError)) throw error;
    }
    channel.connection?.close();
    if (this.#closed !== null) throw this.#closed;
    const world = this.#world;
    const isAdvertised = !this.#bootstrap.includes(address);
    const parsed = ADDRESS.test(address) ? parseAddress(address) : undefined;
    if (parsed === undefined) {
      throw isAdvertised
        ? new BrokerError(`the source advertises the invalid address "${address}"`)
        : new RejectedError("invalid source address; use host:port, separated by commas");
    }
    const connection = new BrokerConnection(`source broker ${address}`, world.clock);
    channel.connection = connection;
    await handshake(connection, { world, source: this.#source, address: parsed, isAdvertised });
    return await connection.askEach(request);
  }

  #channel(key: string): Channel {
    const isFull = () => !this.#channels.has(key) && this.#channels.size >= CONNECTIONS_MAX;
    if (isFull()) this.#closeIdle(isFull);
    if (isFull()) {
      throw new BrokerError(`all ${CONNECTIONS_MAX} connections to the source are busy`);
    }
    return this.#channels.getOrInsertComputed(key, () => new Channel());
  }

  #closeIdle(shouldClose: (channel: Channel) => boolean): void {
    for (const [key, channel] of this.#channels) {
      if (channel.requests > 0 || !shouldClose(channel)) continue;
      channel.connection?.close();
      this.#channels.delete(key);
    }
  }

  #demote(address: string): void {
    if (this.#candidates.delete(address)) this.#candidates.add(address);
  }
}

/** Formats an address that the source advertises. The result is printable, but may be invalid. */
export function addressText(address: Address): string {
  return excerpt(formatAddress(address));
}
