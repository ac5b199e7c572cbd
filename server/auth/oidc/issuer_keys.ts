/**
 * The signing keys of one issuer. Each node fetches them, and stores changes in metadata. So a node
 * that starts while the provider is down has the keys, and so does a node that missed a rotation.
 *
 * @module
 */

import { createLocalJWKSet, type JWK } from "jose";
import type { Clock, Timer } from "../../../world/mod.ts";
import type { BackgroundJob } from "../../common/mod.ts";
import type { Metadata } from "../../metadata/mod.ts";
import type { Provider } from "./provider.ts";

/**
 * Interval at which the issuer's signing keys are fetched, in milliseconds. A key that the provider
 * withdraws is accepted for at most this long. While the provider is down, the last fetched keys
 * stay valid without a time limit.
 */
const REFRESH_MS = 60_000;
/**
 * Interval between fetches after a failure, or until metadata has the fetched keys, in
 * milliseconds.
 */
const RETRY_MS = 5000;
/**
 * Pause for each request to the provider, in milliseconds. Strangers can cause fetches with unknown
 * key ids.
 */
const PAUSE_MS = 1000;
/**
 * Maximum number of logins that wait for a fetch. Each counts as a connection, even after its
 * client has left.
 */
const WAITING_MAX = 200;
/** Maximum size of the stored keys, in bytes. It fits about 100 RSA keys. */
const STORED_BYTES_MAX = 60_000;
/**
 * ⛔ The fields that are kept. A file may also contain private keys, which must not reach metadata.
 */
const PUBLIC_FIELDS = ["kid", "kty", "alg", "use", "crv", "x", "y", "n", "e"];

/** One version of an issuer's keys. */
export interface KeySet {
  readonly json: string;
  readonly keys: readonly JWK[];
  /** Selects a token's key. */
  readonly select: ReturnType<typeof createLocalJWKSet>;
}

/** Dependencies of {@link IssuerKeys}. */
export interface IssuerKeysDeps {
  readonly clock: Clock;
  readonly job: BackgroundJob;
  readonly metadata: Pick<Metadata, "propose" | "state">;
}

/**
 * Owns the keys of one issuer, and the schedule of their fetches. At most one fetch runs at a time.
 */
export class IssuerKeys {
  readonly #deps: IssuerKeysDeps;
  /** Stored keys count only if they came from the same source. */
  readonly #source: string;
  #keys: KeySet | null = null;
  /**
   * The stored keys at the last successful fetch. ⛔ They may be older than that fetch, so they
   * don't replace it.
   */
  #storedAtLastFetch: string | null = null;
  #didLastFetchSucceed = false;
  #isStoring = false;
  #isStopped = false;
  /** Schedules the next fetch. `null` during a fetch. */
  #timer: Timer | null = null;
  #pauseEndMs = 0;
  #waiting = 0;
  /** The result of the next fetch, if a login waits for it. */
  #awaited: PromiseWithResolvers<boolean> | null = null;

  /** Starts the first fetch. */
  constructor(readonly provider: Provider, deps: IssuerKeysDeps) {
    this.#deps = deps;
    this.#source = `${provider.config.url} ${provider.config.keys ?? ""}`;
    this.#schedule(0);
  }

  /** The newest known keys, or `null` if no node has ever fetched them. */
  get current(): KeySet | null {
    const stored = this.#didLastFetchSucceed ? null : this.#stored;
    if (stored !== null && stored !== this.#storedAtLastFetch) this.#use(stored);
    return this.#keys;
  }

  /**
   * Returns a function that tells whether the provider has withdrawn the key `kid` of `seen`. Each
   * request calls it.
   */
  watch(seen: KeySet, kid: unknown): () => boolean {
    const used = seen.keys.filter((key) => kid === undefined || key.kid === kid);
    let isWithdrawn = false;
    return () => {
      if (seen === this.#keys) return isWithdrawn;
      seen = this.#keys!;
      isWithdrawn ||= !used.every(({ n, x }) =>
        seen.keys.some((key) => key.n === n && key.x === x)
      );
      return isWithdrawn;
    };
  }

  /**
   * Waits for a fetch that starts after this call, and returns whether it succeeded. Returns false
   * if too many wait.
   */
  refresh(): Promise<boolean> {
    if (this.#isStopped || this.#waiting >= WAITING_MAX) return Promise.resolve(false);
    if (this.#awaited === null && this.#timer !== null) this.#schedule(0);
    this.#waiting++;
    return (this.#awaited ??= Promise.withResolvers()).promise.finally(() => this.#waiting--);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#awaited?.resolve(false);
  }

  get #stored(): string | null {
    const stored = this.#deps.metadata.state.users.issuerKeys.get(this.provider.config.name);
    return stored?.source === this.#source ? stored.json : null;
  }

  #schedule(delayMs: number): void {
    const { clock } = this.#deps;
    this.#timer?.cancel();
    this.#timer = clock.after(
      Math.max(delayMs, this.#pauseEndMs - clock.nowMs()),
      () => this.#fetch(),
    );
  }

  async #fetch(): Promise<void> {
    const { clock, job } = this.#deps;
    const { config, requests } = this.provider;
    const awaited = this.#awaited;
    this.#awaited = null;
    this.#timer = null;
    await job.run(async () => {
      const json = await this.provider.fetchKeys().then(publicKeysOf).catch((error) => {
        this.#didLastFetchSucceed = false;
        throw error;
      });
      this.#use(json);
      this.#didLastFetchSucceed = true;
      this.#storedAtLastFetch = this.#stored;
      if (json !== this.#storedAtLastFetch) this.#store(json);
      // An empty set is a successful fetch that withdraws all keys. The error only alerts the
      // operator.
      if (json === '{"keys":[]}') {
        throw new Error("the key set has no RSA, EC or OKP key for signatures");
      }
    }, config.name);
    awaited?.resolve(this.#didLastFetchSucceed);
    if (this.#isStopped) return;
    this.#pauseEndMs = clock.nowMs() + PAUSE_MS * Math.max(1, this.provider.requests - requests);
    const isSettled = this.#didLastFetchSucceed && this.#storedAtLastFetch === this.#keys?.json;
    this.#schedule(this.#awaited !== null ? 0 : isSettled ? REFRESH_MS : RETRY_MS);
  }

  #use(json: string): void {
    if (json === this.#keys?.json) return;
    const { keys } = JSON.parse(json);
    this.#keys = { json, keys, select: createLocalJWKSet({ keys }) };
  }

  /** Logins don't wait for a quorum. After a failure, the next fetch stores the keys. */
  async #store(json: string): Promise<void> {
    if (this.#isStoring) return;
    this.#isStoring = true;
    const { job, metadata } = this.#deps;
    const { name } = this.provider.config;
    await metadata.propose({ kind: "putIssuerKeys", name, source: this.#source, json })
      .catch((error) => job.failed(error, name));
    this.#isStoring = false;
  }
}

/**
 * Returns the public signing keys of a key set (RFC 7517), as JSON that doesn't depend on their
 * order.
 */
function publicKeysOf({ keys }: { keys?: unknown }): string {
  if (!Array.isArray(keys)) throw new Error("the key set has no array named keys");
  const signing = (keys as (JWK | null)[]).filter((key) =>
    ["RSA", "EC", "OKP"].includes(key?.kty ?? "") && key!.use !== "enc"
  );
  const json = `{"keys":[${signing.map((key) => JSON.stringify(key, PUBLIC_FIELDS)).sort()}]}`;
  if (new TextEncoder().encode(json).length <= STORED_BYTES_MAX) return json;
  throw new Error(`the signing keys exceed ${STORED_BYTES_MAX} bytes: remove the unused ones`);
}
