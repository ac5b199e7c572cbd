/**
 * The client's default network, for Deno and Node.
 *
 * @module
 */

import { isIP } from "node:net";
import {
  type Connection,
  type DialAddress,
  type Network,
  NetworkError,
} from "../../world/network.ts";
import { canDialIp, decryptIdentity, TlsDialer } from "../../world/real/outbound_tls.ts";
import { resolveHost } from "../../world/real/resolve_host.ts";
import { connectSocket } from "../../world/real/socket_connection.ts";
import { clearTimeout, setTimeout } from "../../world/real/timers.ts";

/** Maximum number of received bytes to buffer before applying backpressure. */
const UNREAD_BYTES_MAX = 256 * 1024;
/** Matches how Node.js and Deno report an address to which this host has no route. */
const NO_ROUTE = /unreach|EADDRNOTAVAIL|assign requested address/i;

/** A client certificate and its key, in PEM format. */
export interface ClientIdentity {
  /** The certificate, followed by any intermediate CAs. */
  certificate: string;
  /** The unencrypted private key. */
  key: string;
}

/** TLS options of a client. */
export interface ClientTls {
  /**
   * PEM certificate of the CA that signed the nodes' certificates. Default: the runtime's trusted
   * CAs. On Deno, the runtime's CAs stay trusted in addition to this one, unless
   * `DENO_TLS_CA_STORE` is empty.
   */
  authority?: string;
  /**
   * The client certificate. The node logs the client in as the certificate's principal, unless a
   * password or a token is set. A function is called for each new connection, so it can return a
   * renewed certificate.
   */
  identity?: ClientIdentity | (() => ClientIdentity);
}

/**
 * Opens connections through `node:net`, or through the runtime's TLS library.
 *
 * @experimental
 */
export class NodeNetwork implements Pick<Network, "connect"> {
  readonly #authorities: readonly string[] | null;
  readonly #dialer = new TlsDialer();
  readonly #identity: ClientTls["identity"];

  /** @param tls TLS options, or `null` for plaintext TCP. */
  constructor(tls: ClientTls | null = null) {
    this.#authorities = tls && (tls.authority === undefined ? [] : [tls.authority]);
    this.#identity = tls?.identity;
  }

  async connect(address: DialAddress, options: { timeoutMs: number }): Promise<Connection> {
    return await this.#dial(address, options).catch((error) => {
      // The runtime abandons the first address when it tries the fallback. If this host lacks the
      // fallback's IP version, a slow link would never connect.
      const lastError = error.cause?.errors?.at(-1) ?? error;
      if (address.fallbackIp === undefined || !NO_ROUTE.test(lastError.message)) throw error;
      return this.#dial({ ...address, fallbackIp: undefined }, options);
    });
  }

  async #dial(address: DialAddress, { timeoutMs }: { timeoutMs: number }): Promise<Connection> {
    const authorities = this.#authorities;
    const options = { timeoutMs, unreadBytesMax: UNREAD_BYTES_MAX };
    if (authorities === null) return await connectSocket(address, { ...options, tls: null });
    const tls = { authorities, ...this.#identity && { identity: loadIdentity(this.#identity) } };
    return await this.#dialer.connect(address, { ...options, tls });
  }

  /**
   * Returns the addresses of a name. Returns none if a connection can't use them, or if the lookup
   * fails. `connect` then reports the reason.
   */
  async addressesOf(host: string, { timeoutMs }: { timeoutMs: number }): Promise<string[]> {
    if (isIP(host) !== 0 || !canDialIp({ hasIdentity: this.#identity !== undefined })) return [];
    const found = await new Promise<string[]>((resolve) => {
      const timer = setTimeout(() => resolve([]), timeoutMs);
      resolveHost(host).then(resolve, () => resolve([])).finally(() => clearTimeout(timer));
    });
    return [...new Set(found)];
  }
}

function loadIdentity(source: NonNullable<ClientTls["identity"]>) {
  try {
    return decryptIdentity({ ...typeof source === "function" ? source() : source, passphrase: "" });
  } catch (error) {
    throw new NetworkError("OwnCertificate", error instanceof Error ? error.message : `${error}`);
  }
}
