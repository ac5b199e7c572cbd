/**
 * Outgoing TLS connections: to nodes, and to other systems with their own authorities and client
 * certificate.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import {
  type Address,
  type Connection,
  type DialAddress,
  formatAddress,
  NetworkError,
  type OutboundTls,
} from "../network.ts";
import { connectDenoTls, type DenoTlsConnection } from "./deno_tls.ts";
import { isUnpinned, mayBePinned } from "./server_certificates.ts";
import { connectSocket, type SocketOptions, type TlsOptions } from "./socket_connection.ts";

/** Matches the failures that a listener without TLS causes. */
const NO_TLS = /does not use TLS|during the TLS handshake|ECONNRESET/;

/** Opens all TLS connections of a network. */
export class TlsDialer {
  /**
   * Addresses whose last connection attempt has timed out. The next attempt first checks with a
   * `node:tls` socket that the server responds at all. Deno's own TLS socket can't be closed until
   * the peer answers its handshake, so each attempt at a paused server would leak one.
   */
  readonly #silentAddresses = new Set<string>();

  /** Connects, and lets the runtime's TLS library verify the server. @throws {NetworkError} */
  async connect(
    address: DialAddress,
    options: SocketOptions & { tls: TlsOptions },
  ): Promise<Connection> {
    if (!("Deno" in globalThis)) return await connectSocket(address, options);
    const name = formatAddress({ ...address, host: address.ip ?? address.host });
    if (this.#silentAddresses.has(name)) await probe(address, options);
    this.#silentAddresses.delete(name);
    try {
      const verified = await connectDenoTls(address, options);
      return options.tls.identity ? await withoutNagle(verified, address, options) : verified;
    } catch (refusal) {
      if ((refusal as NetworkError).code === "Timeout") this.#silentAddresses.add(name);
      if (options.tls.authorities.length === 0 || !mayBePinned(String(refusal))) throw refusal;
      return await connectSocket(address, options).catch((error: NetworkError) => {
        if (isUnpinned(error.cause)) throw refusal;
        const isWrongHost = error.message.includes("does not match certificate");
        throw isWrongHost ? new NetworkError("PeerCertificate", error.message) : error;
      });
    }
  }

  /** See `Network.connectTls`. */
  async connectOutbound(
    address: Address,
    { authorities, identity, verifiesHost, ...options }: OutboundTls & {
      timeoutMs: number;
      unreadBytesMax: number;
    },
  ): Promise<Connection> {
    const tls = {
      authorities,
      verifiesHost,
      ...identity && { identity: decryptIdentity(identity) },
    };
    try {
      return await this.connect(address, { ...options, tls });
    } catch (error) {
      if (!(error instanceof NetworkError) || !NO_TLS.test(error.message)) throw error;
      throw new NetworkError(
        "NoTls",
        `${formatAddress(address)} did not complete the TLS handshake.`,
      );
    }
  }
}

/**
 * Whether a connection can use `DialAddress.ip`. Deno can't send a client certificate to an address
 * and verify a name. And a program that may connect only to certain names may not connect to their
 * addresses.
 */
export function canDialIp({ hasIdentity }: { hasIdentity: boolean }): boolean {
  if (!("Deno" in globalThis)) return true;
  return !hasIdentity && Deno.permissions.querySync({ name: "net" }).state === "granted";
}

/**
 * Reconnects to the server of `verified` with Nagle's algorithm disabled, because it can delay a
 * large request by 40 ms. Returns `verified` itself if that fails.
 *
 * With a client certificate, only a `node:tls` socket can disable the algorithm. But `node:tls`
 * doesn't validate servers reliably, so the new connection accepts only the exact server
 * certificate that `verified` has validated.
 */
async function withoutNagle(
  verified: DenoTlsConnection,
  address: Address,
  options: SocketOptions & { tls: TlsOptions },
): Promise<Connection> {
  const pin = verified.serverCertificate;
  if (pin === null) return verified;
  try {
    const tls = { ...options.tls, pins: [pin], verifiesHost: false };
    const replacement = await connectSocket(address, { ...options, tls });
    verified.close();
    return replacement;
  } catch {
    return verified; // a load balancer may have chosen another server
  }
}

/**
 * Resolves when the peer reacts to a handshake in any way. It sends no data.
 * @throws {NetworkError} `Timeout`
 */
async function probe(address: Address, options: SocketOptions): Promise<void> {
  try {
    (await connectSocket(address, options)).close();
  } catch (error) {
    if ((error as NetworkError).code === "Timeout") throw error;
  }
}

/**
 * Returns the socket options for a client certificate. ⛔ It drops the runtime's error, which may
 * quote the key.
 */
export function decryptIdentity(
  { certificate, key, passphrase }: NonNullable<OutboundTls["identity"]>,
): NonNullable<TlsOptions["identity"]> {
  let problem = "The client key is invalid, or can't be decrypted.";
  try {
    // Deno refuses a file that also has certificates, as `openssl pkcs12` writes it.
    key = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----.*?-----END \1-----/s.exec(key)?.[0] ?? key;
    const decrypted = createPrivateKey(key.includes("ENCRYPTED") ? { key, passphrase } : key);
    problem = "The client certificate is invalid, or does not match the key.";
    if (new X509Certificate(certificate).checkPrivateKey(decrypted)) {
      return { cert: certificate, key: `${decrypted.export({ type: "pkcs8", format: "pem" })}` };
    }
  } catch {
    // `problem` names the step that failed.
  }
  throw new NetworkError("OwnCertificate", problem);
}
