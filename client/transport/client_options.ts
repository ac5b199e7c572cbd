/**
 * Client options and their validation.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Network } from "../../world/network.ts";
import { InvalidRequestError } from "../common/errors.ts";
import { type ClientTls, NodeNetwork } from "./node_network.ts";

/** Options of a `WalrusClient`. */
export interface ClientOptions {
  /**
   * Request timeout in milliseconds, measured from the call. Default: 10,000. While response data
   * is arriving, it is measured from the last byte. Idempotent calls are retried for this long
   * after their first failure.
   */
  timeoutMs?: number;
  /** Connection timeout per address, in milliseconds. Default: 2,000. */
  connectTimeoutMs?: number;
  /** Maximum number of pipelined requests that are awaiting a response. Default: 1,024. */
  maxInFlight?: number;
  /**
   * Maximum number of queued requests, and of pending `produce` calls. Further calls reject.
   * Default: 65,536.
   */
  maxWaiting?: number;
  /**
   * Maximum request size in bytes. It should match `socket.request.max.bytes` on the nodes.
   * Default: 16 MiB.
   */
  maxFrameBytes?: number;
  /**
   * The name under which operators see this application: up to 100 letters, digits, `.`, `_` and
   * `-`.
   */
  clientId?: string;
  /** User name for authentication. Requires `password`. */
  user?: string;
  /**
   * The user's password. Without `user`, a cluster password from the nodes'
   * `--cluster-password-file`. Default: none.
   */
  password?: string;
  /**
   * An access token from one of the nodes' OIDC issuers, instead of a password. A string works
   * until it expires. A function is called again after half of the token's remaining lifetime, and
   * if a node refuses the token. Without `tls`, the token is sent in clear text.
   */
  token?: string | (() => string | Promise<string>);
  /**
   * Path of a file with an access token that another program renews. The client reads it again
   * after half of the token's remaining lifetime, and if a node refuses the token.
   */
  tokenFile?: string;
  /**
   * Enables TLS, which the nodes must also use. `{}` is sufficient if a public CA signed their
   * certificates.
   */
  tls?: ClientTls;
  /**
   * Opens the connections. Default: TCP or TLS through `node:net`.
   *
   * @experimental
   */
  network?: Pick<Network, "connect">;
  /**
   * Default: the system clock.
   *
   * @experimental
   */
  clock?: Clock;
}

/**
 * Returns the network that the options select. `url` is that of a proxy, if there is one.
 *
 * @throws {InvalidRequestError} if the options conflict.
 */
export function networkOf(
  { network, password, tls, user }: ClientOptions,
  url: URL | null,
): Pick<Network, "connect"> {
  if (user !== undefined && password === undefined) {
    throw new InvalidRequestError(`No password for user ${user}: set the password option.`);
  }
  if (network !== undefined && tls !== undefined) {
    throw new InvalidRequestError(
      "The tls and network options can't be used together: a custom network must handle TLS itself.",
    );
  }
  if (url?.protocol === "http:" && tls !== undefined) {
    throw new InvalidRequestError(`TLS is configured, but ${url} is unencrypted: use https://.`);
  }
  return network ?? new NodeNetwork(url?.protocol === "https:" ? tls ?? {} : tls);
}

/** Options of `createTopic()`. */
export interface TopicOptions {
  /**
   * Number of partitions. It can be increased later, but not decreased. Default: the nodes'
   * `num.partitions`, or 1.
   */
  partitions?: number;
  /** Number of replicas of each segment, 1 to 7. */
  replicationFactor?: number;
  /** Topic settings by their Kafka names, such as `{ "retention.ms": 86_400_000 }`. */
  settings?: Readonly<Record<string, string | number | boolean>>;
}
