/**
 * The real network: TCP with optional TLS.
 *
 * @module
 */

import { connect } from "node:tls";
import { PendingConnections } from "../accept.ts";
import { assertLocal } from "../assert.ts";
import {
  type Address,
  type Connection,
  type ConnectOptions,
  formatAddress,
  type Listener,
  type Network,
  NetworkError,
  type OutboundTls,
} from "../network.ts";
import { READ_BYTES_MAX } from "./ciphertext_stream.ts";
import { HandshakeQueue } from "./handshake_queue.ts";
import { TlsDialer } from "./outbound_tls.ts";
import { ProxiedListener, type TrustedProxies } from "./proxies.ts";
import {
  secureContextOf,
  SecuredConnection,
  type SecuredOptions,
  type TlsIdentity,
} from "./secured_connection.ts";
import { networkErrorFrom, TcpNetwork } from "./tcp_network.ts";
import { ClientAuthorities, forgeryOf } from "./client_certificates.ts";

/** Maximum unread bytes on a TLS connection before it applies backpressure. */
const UNREAD_BYTES_MAX = 256 * 1024;

/** Maximum number of incomplete TLS handshakes per listener. */
const UNFINISHED_HANDSHAKES_MAX = 1024;

/** A process's TLS identity and trusted certificate authorities, in PEM format. */
export interface TlsSettings {
  identity?: TlsIdentity;
  /** Trusted certificate authorities. If empty, the public CAs are trusted. */
  authorities: readonly string[];
  /** The CAs of client certificates, one PEM block each. ⛔ They are never trusted for nodes. */
  clientAuthorities?: readonly string[] | undefined;
}

/** The TLS settings of a listener. */
type Context = Pick<SecuredOptions, "clients" | "secureContext">;

/** {@link Network} over the system's TCP. With `tls`, all connections use TLS. */
export class RealNetwork implements Network {
  readonly #tcp: Network;
  #tls: TlsSettings | null;
  /** Created from the identity on first use. */
  #contexts: Record<"forClients" | "forNodes", Context> | null = null;
  readonly #dialer = new TlsDialer();
  readonly #queue = new HandshakeQueue();
  readonly #proxies: TrustedProxies | null;

  /**
   * @param tcp The underlying transport. Default: the runtime's TCP.
   * @param options `proxies`: the proxies that are trusted to report client addresses.
   */
  constructor(
    tls: TlsSettings | null = null,
    tcp: Network = new TcpNetwork(),
    { proxies = null }: { proxies?: TrustedProxies | null } = {},
  ) {
    this.#tls = tls;
    this.#tcp = tcp;
    this.#proxies = proxies;
  }

  get isEncrypted(): boolean {
    return this.#tls !== null;
  }

  /**
   * Sets the TLS settings for new connections.
   * @throws if the identity is invalid. The old settings then remain.
   */
  replaceTls(tls: TlsSettings): void {
    assertLocal(this.#tls !== null, "TLS cannot be enabled at run time");
    const { clientAuthorities, identity } = tls;
    const forNodes = { secureContext: secureContextOf(identity!) };
    const forClients = clientAuthorities === undefined ? forNodes : {
      secureContext: secureContextOf(identity!, clientAuthorities),
      clients: new ClientAuthorities(clientAuthorities, this.#contexts?.forClients.clients ?? null),
    };
    this.#contexts = { forClients, forNodes };
    this.#tls = tls;
  }

  async listen(address: Address, { isForClients } = { isForClients: false }): Promise<Listener> {
    if (this.#tls === null) return await this.#listen(address);
    try {
      if (this.#contexts === null) this.replaceTls(this.#tls);
    } catch (error) {
      throw networkErrorFrom(error, `Can't listen on ${formatAddress(address)}`);
    }
    const context = () => this.#contexts![isForClients ? "forClients" : "forNodes"];
    if (context().clients) await this.#mustRefuseForgery(context);
    return new SecuredListener(await this.#listen(address), { context, queue: this.#queue });
  }

  /**
   * ⛔ Proves that this runtime reports a forged client certificate, because the verdict comes from
   * its internals.
   */
  async #mustRefuseForgery(context: () => Context): Promise<void> {
    const { certificate, key } = this.#tls!.identity!;
    const tcp = await this.#tcp.listen({ host: "127.0.0.1", port: 0 });
    const listener = new SecuredListener(tcp, { context, queue: this.#queue });
    const client = connect({
      ...tcp.address,
      ca: certificate, // without any CA, Deno ignores `rejectUnauthorized`
      cert: forgeryOf(certificate),
      key,
      rejectUnauthorized: false,
    });
    const closed = new Promise((resolve) => client.on("error", () => {}).once("close", resolve))
      .then(() => listener.close());
    client.resume().write("x");
    const accepted = await listener.accept();
    await accepted?.read(new Uint8Array(1)).catch(() => {});
    accepted?.close();
    await closed;
    if (accepted?.certificate?.problem) return;
    throw new NetworkError(
      "Other",
      "This runtime doesn't verify client certificates as expected: use the Deno version of the release, or remove --tls-client-ca.",
    );
  }

  /**
   * Listens without TLS. The PROXY protocol header precedes the TLS handshake, so it is handled
   * here.
   */
  async #listen(address: Address): Promise<Listener> {
    const listener = await this.#tcp.listen(address);
    return this.#proxies === null ? listener : new ProxiedListener(listener, this.#proxies);
  }

  connect(address: Address, options: ConnectOptions): Promise<Connection> {
    if (this.#tls === null || options.isPlain) return this.#tcp.connect(address, options);
    const { authorities } = this.#tls;
    return this.#dialer.connect(address, {
      ...options,
      tls: { authorities },
      unreadBytesMax: UNREAD_BYTES_MAX,
    });
  }

  connectTls(address: Address, options: OutboundTls & { timeoutMs: number }): Promise<Connection> {
    return this.#dialer.connectOutbound(address, { ...options, unreadBytesMax: UNREAD_BYTES_MAX });
  }
}

class SecuredListener implements Listener {
  readonly #tcp: Listener;
  readonly #queue: HandshakeQueue;
  readonly #handshaking = new PendingConnections(UNFINISHED_HANDSHAKES_MAX);
  readonly #sharedBuffer = new Uint8Array(READ_BYTES_MAX);
  readonly #context: () => Context;

  /** @param options `context` returns the current TLS context. */
  constructor(
    tcp: Listener,
    { context, queue }: { context: () => Context; queue: HandshakeQueue },
  ) {
    this.#tcp = tcp;
    this.#queue = queue;
    this.#context = context;
  }

  get address(): Address {
    return this.#tcp.address;
  }

  async accept(): Promise<Connection | null> {
    const transport = await this.#tcp.accept();
    if (transport === null) return null;
    const onSettled = () => this.#handshaking.delete(connection);
    const connection = new SecuredConnection(transport, {
      ...this.#context(),
      queue: this.#queue,
      sharedBuffer: this.#sharedBuffer,
      onSettled,
    });
    this.#handshaking.add(connection);
    return connection;
  }

  close(): void {
    this.#tcp.close();
  }
}
