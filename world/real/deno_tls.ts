/**
 * Outgoing TLS connections over Deno's own sockets, whose library validates the server's chain and
 * name.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import {
  type Connection,
  type DialAddress,
  formatAddress,
  NetworkError,
  networkErrorOf,
} from "../network.ts";
import { errorMessage } from "../printable.ts";
import { defaultAuthorities, rootStoreState } from "./root_store.ts";
import {
  certificatesIn,
  isCertificateRefusal,
  withCertificateAdvice,
} from "./server_certificates.ts";
import { CLOSED_EARLY, NO_TLS, type TlsOptions } from "./socket_connection.ts";
import { networkErrorFrom } from "./tcp_network.ts";
import { clearTimeout, setTimeout } from "./timers.ts";

/** Time after which a connection tries `DialAddress.fallbackIp`, in milliseconds. */
const FALLBACK_MS = 500;

/**
 * Resolves when the server is verified. `timeoutMs` includes the handshake.
 * @throws {NetworkError}
 */
export function connectDenoTls(
  address: DialAddress,
  { timeoutMs, tls }: { timeoutMs: number; tls: TlsOptions },
): Promise<DenoTlsConnection> {
  const remote = formatAddress(address);
  const action = `Can't connect to ${remote}`;
  const deadline = new AbortController();
  const connect = async () => {
    const socket = await openSocket(address, tls, deadline.signal).catch((error) => {
      throw openErrorOf(error, action);
    });
    const connection = new DenoTlsConnection(socket, remote);
    try {
      deadline.signal.throwIfAborted();
      deadline.signal.onabort = () => connection.close();
      await socket.handshake();
      return connection;
    } catch (error) {
      connection.close();
      throw handshakeErrorOf(error, action);
    }
  };
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(new NetworkError("Timeout", `${action}: timed out after ${timeoutMs} ms.`));
      deadline.abort();
    }, timeoutMs);
    connect().finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}

async function openSocket(
  { fallbackIp, host: hostname, ip = hostname, port }: DialAddress,
  tls: TlsOptions,
  signal: AbortSignal,
): Promise<Deno.TlsConn> {
  const options = {
    hostname,
    caCerts: [...authoritiesOf(tls)],
    unsafelyDisableHostnameVerification: tls.verifiesHost === false,
  };
  // Only `connectTls` takes a client certificate, but it has no socket options.
  if (tls.identity) return await Deno.connectTls({ ...options, ...tls.identity, port });
  // `Deno.connect` takes only one address. This falls back as `node:net` does.
  const firstSignal = fallbackIp
    ? AbortSignal.any([signal, AbortSignal.timeout(FALLBACK_MS)])
    : signal;
  const tcp = await Deno.connect({ hostname: ip, port, signal: firstSignal }).catch((error) =>
    fallbackIp ? Deno.connect({ hostname: fallbackIp, port, signal }) : Promise.reject(error)
  );
  try {
    tcp.setNoDelay(true);
    tcp.setKeepAlive(true);
    return await Deno.startTls(tcp, options);
  } catch (error) {
    tcp[Symbol.dispose]();
    throw error;
  }
}

/**
 * Maps a list of CA texts to the well-formed certificates in it, so that they are parsed only once.
 * Each parse holds native memory until a full garbage collection, and a node redials a lost peer
 * constantly. The nodes of one process may share this cache, because its values depend only on its
 * keys.
 */
const usableAuthorities: Readonly<WeakMap<readonly string[], string[]>> = new WeakMap();

function authoritiesOf({ authorities, verifiesHost }: TlsOptions): readonly string[] {
  const isDefault = authorities.length === 0;
  if (isDefault && rootStoreState() !== "empty") return [];
  // ⛔ Any certificate of any public CA would pass.
  if (verifiesHost === false && rootStoreState() === "loaded") {
    throw new Error(
      "this process has downloaded its dependencies, and must verify host names: restart it",
    );
  }
  const usable = isDefault ? defaultAuthorities() : usableAuthorities.getOrInsertComputed(
    authorities,
    () => certificatesIn(authorities).map(String),
  );
  // Without a CA, the runtime may panic.
  if (usable.some((pem) => pem.includes("BEGIN CERTIFICATE"))) return usable;
  throw new Error('no CA is trusted: specify a PEM file with a valid "BEGIN CERTIFICATE" block');
}

/** Before the handshake, a refusal concerns this side's certificate. */
function openErrorOf(error: unknown, action: string): NetworkError {
  if (!isCertificateRefusal(errorMessage(error))) return networkErrorFrom(error, action);
  const message = "The client certificate is not supported: reissue it with X.509 version 3.";
  return new NetworkError("OwnCertificate", message, { cause: error });
}

function handshakeErrorOf(cause: unknown, action: string): NetworkError {
  let reason = errorMessage(cause);
  if (isCertificateRefusal(reason)) {
    return new NetworkError("PeerCertificate", `${action}: ${withCertificateAdvice(reason)}.`);
  }
  if (reason.includes("corrupt message")) reason = NO_TLS;
  const { BrokenPipe, ConnectionReset, UnexpectedEof } = Deno.errors;
  if ([BrokenPipe, ConnectionReset, UnexpectedEof].some((type) => cause instanceof type)) {
    reason = CLOSED_EARLY;
  }
  return networkErrorOf(action, { reason }, { cause });
}

/** A connection to a verified server. */
export class DenoTlsConnection implements Connection {
  readonly remote: string;
  readonly #socket: Deno.TlsConn;
  #isClosed = false;
  /** Closing the socket doesn't cancel a write that waits for the peer. */
  #failWrite: ((error: unknown) => void) | null = null;

  constructor(socket: Deno.TlsConn, remote: string) {
    this.#socket = socket;
    this.remote = remote;
  }

  /**
   * The server's certificate in PEM format, or `null` if the runtime doesn't reveal it. That is no
   * public API.
   */
  get serverCertificate(): string | null {
    try {
      const { getPeerCertificate } = Reflect.get(Deno, Reflect.get(Deno, "internal"));
      const { raw } = Reflect.get(this.#socket, getPeerCertificate).call(this.#socket);
      return new X509Certificate(raw).toString();
    } catch {
      return null;
    }
  }

  async read(into: Uint8Array): Promise<number | null> {
    try {
      return await this.#socket.read(into);
    } catch (error) {
      // A killed peer sends no `close_notify`. The protocols detect a truncated message themselves.
      if (this.#isClosed || error instanceof Deno.errors.UnexpectedEof) return null;
      throw this.#failureOf(error);
    }
  }

  write(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#failWrite = (error) => reject(this.#failureOf(error));
      this.#writeAll(bytes).then(resolve, this.#failWrite);
    });
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.close();
    this.#failWrite?.(new Error("it is closed"));
  }

  async #writeAll(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) at += await this.#socket.write(bytes.subarray(at));
    this.#failWrite = null;
  }

  #failureOf(error: unknown): NetworkError {
    return networkErrorFrom(error, `Connection with ${this.remote} failed`);
  }
}
