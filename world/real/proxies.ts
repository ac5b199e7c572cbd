/**
 * Support for trusted proxies and load balancers. Only those that the operator has configured may
 * report a client's address.
 *
 * A proxy reports it in a PROXY protocol header at the start of the connection, or in HTTP's
 * `X-Forwarded-For` (server/protocols/http/common/logins.ts).
 *
 * | version | header |
 * | --- | --- |
 * | 1 | `PROXY TCP4 CLIENT PROXY CLIENTPORT PORT` and CR LF, or `PROXY UNKNOWN …` and CR LF |
 * | 2 | {@link SIGNATURE} (12 bytes), u8 version and command, u8 family, u16 length, then the addresses and TLVs |
 *
 * Numbers are big-endian. Source: https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt,
 * sections 2.1 and 2.2.
 *
 * @module
 */

import { BlockList, isIP } from "node:net";
import { hostOf, PendingConnections } from "../accept.ts";
import { concatBytes } from "../bytes.ts";
import {
  type Address,
  type Connection,
  type DirectConnection,
  formatAddress,
  type Listener,
} from "../network.ts";

/** The version 2 signature: CR LF CR LF NUL CR LF `QUIT` LF. */
const SIGNATURE = Uint8Array.of(13, 10, 13, 10, 0, 13, 10, 81, 85, 73, 84, 10);
const TEXT_PREFIX = new TextEncoder().encode("PROXY ");
/** Maximum size of a version 1 header, including CR LF. */
const TEXT_BYTES_MAX = 107;
/** Maximum size of a version 2 header. Some proxies add TLVs, such as a certificate name. */
const BINARY_BYTES_MAX = 4096;
const FIXED_HEADER_BYTES = 16;
/**
 * The byte after the signature for version 2 with the PROXY command. A proxy's own connections use
 * LOCAL instead.
 */
const PROXY_COMMAND = 0x21;
/** Length of an address by family: TCP over IPv4 and IPv6. */
const ADDRESS_BYTES: ReadonlyMap<number, number> = new Map([[0x11, 4], [0x21, 16]]);
/** Prefix of an IPv4-mapped IPv6 address. */
const MAPPED_IPV4 = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff);
const LF = 10;
/** Timeout for receiving the header, in milliseconds. */
const HEADER_TIMEOUT_MS = 10_000;
/** Maximum number of proxy connections that have not sent their header yet. */
const PENDING_MAX = 1024;

/** The address ranges of the trusted proxies. */
export class TrustedProxies {
  readonly #list = new BlockList();

  /**
   * @param ranges IP addresses or CIDR ranges such as `10.0.0.0/8`.
   * @throws {RangeError} if one is invalid.
   */
  constructor(ranges: readonly string[]) {
    for (const range of ranges) {
      const [, address, bits] = /^([^/]*)(?:\/(\d{1,3}))?$/.exec(range) ?? [];
      const version = isIP(address ?? "");
      const bitsMax = version === 6 ? 128 : 32;
      if (version === 0 || Number(bits ?? 0) > bitsMax) {
        throw new RangeError(`${range} is not an IP address or a CIDR range such as 10.0.0.0/8`);
      }
      this.#list.addSubnet(address!, Number(bits ?? bitsMax), `ipv${version as 4 | 6}`);
    }
  }

  /**
   * Whether `host` is a trusted proxy. It has the format of `Connection.remote`, without the port.
   */
  has(host: string): boolean {
    const address = host.replace(/^\[|\]$/g, "");
    const version = isIP(address);
    return version !== 0 && this.#list.check(address, `ipv${version as 4 | 6}`);
  }
}

/**
 * Replaces the remote address of a proxy's connection with the client's. Other connections pass
 * through.
 */
export class ProxiedListener implements Listener {
  readonly #tcp: Listener;
  readonly #proxies: TrustedProxies;
  /** Proxy connections whose header has not arrived yet. */
  readonly #pending = new PendingConnections(PENDING_MAX);
  readonly #ready: Connection[] = [];
  #accepting: Promise<void> | null = null;
  #wake = Promise.withResolvers<void>();
  #isClosed = false;

  constructor(tcp: Listener, proxies: TrustedProxies) {
    this.#tcp = tcp;
    this.#proxies = proxies;
  }

  get address(): Address {
    return this.#tcp.address;
  }

  /** Headers are read concurrently, so that a slow proxy does not block other connections. */
  async accept(): Promise<Connection | null> {
    while (this.#ready.length === 0) {
      if (this.#isClosed) return null;
      this.#accepting ??= this.#acceptNext().finally(() => this.#accepting = null);
      await Promise.race([this.#accepting, this.#wake.promise]);
    }
    return this.#ready.shift()!;
  }

  close(): void {
    this.#isClosed = true;
    this.#tcp.close();
    this.#pending.closeAll();
    this.#wake.resolve();
  }

  async #acceptNext(): Promise<void> {
    const connection = await this.#tcp.accept();
    if (connection === null) this.#isClosed = true;
    else if (this.#proxies.has(hostOf(connection))) this.#readHeader(connection);
    else this.#add(connection);
  }

  /**
   * Always resolves `#wake`. Each `accept` races on that promise, which retains every result until
   * it resolves.
   */
  #add(connection: Connection): void {
    this.#ready.push(connection);
    this.#wakeUp();
  }

  #wakeUp(): void {
    this.#wake.resolve();
    this.#wake = Promise.withResolvers();
  }

  async #readHeader(connection: Connection): Promise<void> {
    this.#pending.add(connection);
    const timer = setTimeout(() => connection.close(), HEADER_TIMEOUT_MS);
    try {
      this.#add(await readProxyHeader(connection));
    } catch {
      connection.close(); // the proxy has disconnected
    } finally {
      clearTimeout(timer);
      this.#pending.delete(connection);
    }
  }
}

/**
 * Reads the PROXY protocol header, and returns a connection whose `remote` is the client's address.
 * If there is no valid header, the connection keeps the proxy's address, and delivers the bytes
 * that were read. That is no error, because an HTTP proxy may send `X-Forwarded-For` instead.
 */
async function readProxyHeader(connection: Connection): Promise<Connection> {
  let header: Uint8Array = new Uint8Array(0);
  /** Reads up to `bytesMax` bytes. Returns false at the end of the stream. */
  const readMore = async (bytesMax: number) => {
    const more = new Uint8Array(bytesMax);
    const count = await connection.read(more);
    if (count !== null) header = concatBytes([header, more.subarray(0, count)]);
    return count !== null;
  };
  // Never wait for bytes beyond the header, because the client may send only one small request.
  while (missingBytes(header) > 0 && await readMore(missingBytes(header)));
  const client = header[0] === TEXT_PREFIX[0] ? parseTextHeader(header) : parseBinaryHeader(header);
  return new ProxiedConnection(connection, {
    remote: client || connection.remote,
    begin: client === null && header.length > 0 ? header : null,
  });
}

/**
 * Returns the minimum number of missing header bytes, or 0 if the header is complete or this is not
 * a header.
 */
function missingBytes(header: Uint8Array): number {
  if (isPrefix(header, TEXT_PREFIX)) {
    const isComplete = header.at(-1) === LF || header.length >= TEXT_BYTES_MAX;
    return isComplete ? 0 : Math.max(1, TEXT_PREFIX.length - header.length);
  }
  if (!isPrefix(header, SIGNATURE)) return 0;
  if (header.length < FIXED_HEADER_BYTES) return FIXED_HEADER_BYTES - header.length;
  const length = header[14]! * 256 + header[15]!;
  return length > BINARY_BYTES_MAX ? 0 : FIXED_HEADER_BYTES + length - header.length;
}

/** Whether either array is a prefix of the other. */
function isPrefix(header: Uint8Array, begin: Uint8Array): boolean {
  return begin.subarray(0, header.length).every((byte, i) => byte === header[i]);
}

/**
 * Parses a version 1 header. Returns the client's address, "" if it is unknown, or `null` for an
 * invalid header.
 */
function parseTextHeader(header: Uint8Array): string | null {
  const text = new TextDecoder().decode(header);
  if (/^PROXY UNKNOWN( .*)?\r\n$/.test(text)) return "";
  const [, host, port] = /^PROXY TCP[46] (\S+) \S+ (\d{1,5}) \d{1,5}\r\n$/.exec(text) ?? [];
  return host && isIP(host) ? formatAddress({ host, port: Number(port) }) : null;
}

/** Like {@link parseTextHeader}, for a version 2 header. */
function parseBinaryHeader(header: Uint8Array): string | null {
  if (header.length < FIXED_HEADER_BYTES || !isPrefix(header, SIGNATURE)) return null;
  const bytes = ADDRESS_BYTES.get(header[13]!);
  // The proxy's own health check, or a protocol other than TCP.
  if (header[12] !== PROXY_COMMAND || bytes === undefined) return "";
  const addresses = header.subarray(FIXED_HEADER_BYTES);
  if (addresses.length < 2 * bytes + 4) return null;
  const port = addresses[2 * bytes]! * 256 + addresses[2 * bytes + 1]!;
  return formatAddress({ host: formatHost(addresses.subarray(0, bytes)), port });
}

function formatHost(address: Uint8Array): string {
  if (address.length === 4) return address.join(".");
  // Use dotted notation. In hexadecimal, `networkOf()` would count all IPv4 clients as one network.
  if (isPrefix(address, MAPPED_IPV4)) return `::ffff:${address.subarray(12).join(".")}`;
  const groups = Array.from({ length: 8 }, (_, i) => address[2 * i]! * 256 + address[2 * i + 1]!);
  // Use the system's canonical form, with `::` for zeros.
  return new URL(`http://[${groups.map((group) => group.toString(16)).join(":")}]`)
    .hostname.slice(1, -1);
}

/** A client's connection through a proxy. */
class ProxiedConnection implements Connection {
  readonly remote: string;
  readonly #transport: Connection;
  /** Client bytes that were consumed while checking for a header. */
  #prefix: Uint8Array | null;

  constructor(inner: Connection, { begin, remote }: { begin: Uint8Array | null; remote: string }) {
    this.#transport = inner;
    this.#prefix = begin;
    this.remote = remote;
  }

  get direct(): DirectConnection | null {
    return this.#prefix === null ? this.#transport.direct ?? null : null;
  }

  read(into: Uint8Array): Promise<number | null> {
    const begin = this.#prefix;
    if (begin === null) return this.#transport.read(into);
    const count = Math.min(begin.length, into.length);
    into.set(begin.subarray(0, count));
    this.#prefix = count === begin.length ? null : begin.subarray(count);
    return Promise.resolve(count);
  }

  write(bytes: Uint8Array): Promise<void> {
    return this.#transport.write(bytes);
  }

  closeWrite(): void {
    this.#transport.closeWrite?.();
  }

  close(): void {
    this.#transport.close();
  }
}
