/**
 * Provides a client's access token, and renews it before it expires.
 *
 * ⛔ A token is a credential. No error message may contain it.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { ClientOptions } from "./client_options.ts";
import { ConnectError, InvalidRequestError } from "../common/errors.ts";
import { tokenFileReader } from "./token_file.ts";

/** Minimum interval between scheduled renewals, and between renewals after a refusal. */
const RENEWAL_INTERVAL_MS_MIN = 1000;
/**
 * A token is normally renewed in the background, while requests use the old one. If the old one
 * expires within this time, requests wait for the renewal instead.
 */
const EXPIRY_MARGIN_MS = 2000;
/** The syntax of a bearer token (RFC 6750, §2.1). It excludes the separators of all protocols. */
const BEARER_TOKEN = /^[\w.~+/-]+=*$/;
const JWT = /^eyJ[\w-]+\.eyJ[\w-]+\./;

/** The clock of a {@link TokenSource}, and its timeout for loading a token. */
export interface TokenSourceDeps {
  readonly clock: Clock;
  readonly timeoutMs: number;
}

/**
 * Owns the token that all connections of a client share. Renewal is due after half of the token's
 * remaining lifetime, and starts at the next use. If it fails, the old token stays in use, because
 * only a node decides whether it is valid.
 */
export class TokenSource {
  readonly #load: () => string | Promise<string>;
  readonly #deps: TokenSourceDeps;
  #token: string | null = null;
  /** These three are wall clock times, because a token also expires while the host is suspended. */
  #expiresMs = -Infinity;
  #renewalDueMs = -Infinity;
  #refusedMs = -Infinity;
  #renewal: Promise<void> | null = null;
  /** Why the last renewal failed, or `null` if it succeeded. */
  #failure: string | null = null;

  private constructor(load: () => string | Promise<string>, deps: TokenSourceDeps) {
    this.#load = load;
    this.#deps = deps;
  }

  /**
   * Returns `null` if the options have no token.
   * @throws {InvalidRequestError} if they conflict.
   */
  static of(
    { password, token, tokenFile }: Pick<ClientOptions, "password" | "token" | "tokenFile">,
    deps: TokenSourceDeps,
  ): TokenSource | null {
    if ([password, token, tokenFile].filter((value) => value !== undefined).length > 1) {
      throw new InvalidRequestError("Set only one of the options password, token and tokenFile.");
    }
    if (token !== undefined) {
      return new TokenSource(typeof token === "function" ? () => token() : () => token, deps);
    }
    if (tokenFile === undefined) return null;
    if (JWT.test(tokenFile)) {
      throw new InvalidRequestError("Expected the path of a token file, but got a token.");
    }
    return new TokenSource(tokenFileReader(tokenFile), deps);
  }

  /** Estimated time until the token expires. It is negative afterwards. */
  get remainingMs(): number {
    return this.#expiresMs - this.#deps.clock.wallMs();
  }

  /**
   * Starts a renewal if one is due. Returns the token, or `null` if the caller must wait for
   * `get()`.
   */
  current(): string | null {
    if (this.#deps.clock.wallMs() < this.#renewalDueMs) return this.#token;
    this.#startRenewal();
    return this.remainingMs > EXPIRY_MARGIN_MS ? this.#token : null;
  }

  /** Returns the token to send. @throws {ConnectError} if no token was ever loaded. */
  async get(): Promise<string> {
    if (this.current() === null) await this.#renewal;
    if (this.#token === null) throw new ConnectError(`Can't get a token: ${this.#failure}`);
    return this.#token;
  }

  /** Tries to replace a token that a node refused. Returns whether there is a different one now. */
  async replace(refused: string): Promise<boolean> {
    if (this.#token !== refused) return true;
    const nowMs = this.#deps.clock.wallMs();
    if (Math.abs(nowMs - this.#refusedMs) >= RENEWAL_INTERVAL_MS_MIN) {
      this.#refusedMs = nowMs;
      this.#startRenewal();
    }
    await this.#renewal;
    return this.#token !== refused;
  }

  /**
   * Waits for a renewal in progress. If the process exited during it, a rotated refresh token would
   * be lost.
   */
  async settled(): Promise<void> {
    await this.#renewal;
  }

  /** Appends the failure of the last renewal, if any, to a node's reason for a refusal. */
  explain(reason: string): string {
    return this.#failure === null ? reason : `${reason} (token renewal failed: ${this.#failure})`;
  }

  #startRenewal(): void {
    this.#renewal ??= this.#renew().finally(() => this.#renewal = null);
  }

  async #renew(): Promise<void> {
    const { clock } = this.#deps;
    try {
      const token = parseToken(await this.#loadInTime());
      if (token !== this.#token) this.#expiresMs = expiryMsOf(token, clock.wallMs());
      this.#token = token;
      this.#failure = null;
    } catch (error) {
      this.#failure = error instanceof Error ? error.message : String(error);
    }
    this.#renewalDueMs = clock.wallMs() + Math.max(RENEWAL_INTERVAL_MS_MIN, this.remainingMs / 2);
  }

  #loadInTime(): Promise<unknown> {
    const { clock, timeoutMs } = this.#deps;
    return new Promise((resolve, reject) => {
      const expire = () => reject(new Error(`timed out after ${timeoutMs} ms`));
      const timer = clock.after(timeoutMs, expire);
      Promise.resolve().then(this.#load).finally(() => timer.cancel()).then(resolve, reject);
    });
  }
}

function parseToken(value: unknown): string {
  if (typeof value !== "string") throw new Error(`expected a string, but got ${typeof value}`);
  const token = value.trim();
  if (token === "") throw new Error("the token is empty");
  if (BEARER_TOKEN.test(token)) return token;
  throw new Error('expected only the token, without "Bearer", quotes or JSON');
}

/**
 * Reads the expiry time of a JWT, without verifying its signature. A token without an expiry counts
 * as expired, since nodes refuse it.
 */
function expiryMsOf(token: string, nowMs: number): number {
  try {
    const claims = atob(token.split(".")[1]!.replaceAll("-", "+").replaceAll("_", "/"));
    const { exp, iat = 0 } = JSON.parse(claims);
    // The total lifetime is the limit if the local clock is behind the issuer's.
    const expiresMs = Math.min(exp * 1000, nowMs + (exp - iat) * 1000);
    return Number.isFinite(expiresMs) ? expiresMs : nowMs;
  } catch {
    return nowMs;
  }
}
