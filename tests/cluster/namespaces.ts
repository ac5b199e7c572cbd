/**
 * Runs three nodes in separate network namespaces, connected by a bridge. Packets between any two
 * nodes can be dropped in either direction. Clients connect through a relay in the test process, so
 * they are not affected.
 *
 * @module
 */

import { findFreePorts, LOCAL_NODES, type NodeNamespace } from "../../tools/local/mod.ts";
import type { Address, Connection, Listener } from "../../world/mod.ts";
import { TcpNetwork } from "../../world/real/mod.ts";

/**
 * Priority of the routing rules that drop packets. They must precede the rule for local delivery.
 */
const DROP_PRIORITY = 10;
const LOCAL_PRIORITY = 100;
/** Timeout for a relay's connection to its node, in milliseconds. */
const CONNECT_TIMEOUT_MS = 10_000;

const tcp: Readonly<TcpNetwork> = new TcpNetwork();

/** Owns the namespaces, the bridge and the relays of a three-node network. */
export class Namespaces {
  /**
   * Random, because another test on this host may have its own network, or may have left one
   * behind.
   */
  readonly #name = `w${crypto.randomUUID().slice(0, 8)}`;
  readonly #subnet = freeSubnet(Deno.networkInterfaces().map(({ address }) => address));
  readonly #cuts: Set<string> = new Set();
  readonly #relays: Relay[] = [];
  readonly clientPorts: readonly number[];

  private constructor() {
    this.clientPorts = findFreePorts(LOCAL_NODES);
  }

  /** Runs a test with a new network, and removes the network afterwards. */
  static async with<T>(test: (namespaces: Namespaces) => Promise<T>): Promise<T> {
    const namespaces = new Namespaces();
    try {
      await namespaces.#build();
      return await test(namespaces);
    } finally {
      await namespaces.#takeDown();
    }
  }

  /** Returns why this host can't create network namespaces, or `null` if it can. */
  static async whyNot(): Promise<string | null> {
    try {
      await Namespaces.with(async (namespaces) => {
        await namespaces.cut(1, 2);
        await namespaces.heal();
      });
      return null;
    } catch {
      return "network namespaces can't be made here";
    }
  }

  /** Returns the namespace in which a node runs. */
  readonly namespaceOf = (nodeId: number): NodeNamespace => ({
    host: this.#addressOf(nodeId),
    joinHost: this.#addressOf(1),
    prefix: ["ip", "netns", "exec", this.#nameOf(nodeId)],
  });

  /** Drops all packets from `from` to `to`. The other direction is not affected. */
  async cut(from: number, to: number): Promise<void> {
    const cut = `${from}-${to}`;
    if (this.#cuts.has(cut)) return;
    this.#cuts.add(cut);
    const rule = [
      "pref",
      `${DROP_PRIORITY}`,
      "from",
      this.#addressOf(from),
      "iif",
      "eth0",
      "blackhole",
    ];
    await mustRun("ip", "-n", this.#nameOf(to), "rule", "add", ...rule);
  }

  /** Drops all packets between a node and its peers. */
  async isolate(nodeId: number): Promise<void> {
    for (const other of this.#ids.filter((id) => id !== nodeId)) {
      await this.cut(nodeId, other);
      await this.cut(other, nodeId);
    }
  }

  /** Heals all network partitions. */
  async heal(): Promise<void> {
    for (const id of this.#ids) {
      const args = ["-n", this.#nameOf(id), "rule", "del", "pref", `${DROP_PRIORITY}`];
      while (await succeeds("ip", ...args));
    }
    this.#cuts.clear();
  }

  get #ids(): number[] {
    return Array.from({ length: LOCAL_NODES }, (_, i) => i + 1);
  }

  #addressOf(nodeId: number): string {
    return `${this.#subnet}.${nodeId}`;
  }

  #nameOf(nodeId: number): string {
    return `${this.#name}-${nodeId}`;
  }

  async #build(): Promise<void> {
    await mustRun("ip", "link", "add", this.#name, "type", "bridge");
    await mustRun("ip", "addr", "add", `${this.#subnet}.254/24`, "dev", this.#name);
    await mustRun("ip", "link", "set", this.#name, "up");
    for (const id of this.#ids) {
      const name = this.#nameOf(id);
      await mustRun("ip", "netns", "add", name);
      const inside = ["peer", "name", "eth0", "netns", name];
      await mustRun("ip", "link", "add", name, "type", "veth", ...inside);
      await mustRun("ip", "link", "set", name, "master", this.#name, "up");
      await mustRun("ip", "-n", name, "addr", "add", `${this.#addressOf(id)}/24`, "dev", "eth0");
      await mustRun("ip", "-n", name, "link", "set", "lo", "up");
      await mustRun("ip", "-n", name, "link", "set", "eth0", "up");
      // The rule for local addresses has priority 0, so no rule can precede it. Move it to a later
      // priority.
      await mustRun(
        "ip",
        "-n",
        name,
        "rule",
        "add",
        "pref",
        `${LOCAL_PRIORITY}`,
        "lookup",
        "local",
      );
      await mustRun("ip", "-n", name, "rule", "del", "pref", "0");
      this.#relays.push(await Relay.open(this.clientPorts[id - 1]!, this.#addressOf(id)));
    }
  }

  async #takeDown(): Promise<void> {
    for (const relay of this.#relays) relay.close();
    for (const id of this.#ids) {
      await succeeds("ip", "link", "del", this.#nameOf(id));
      await succeeds("ip", "netns", "del", this.#nameOf(id));
    }
    await succeeds("ip", "link", "del", this.#name);
  }
}

/**
 * Returns an address prefix that this host doesn't use, so that clients can't reach the nodes of
 * another network.
 */
export function freeSubnet(used: readonly string[]): string {
  const free = Array.from({ length: 256 }, (_, i) => `10.213.${i}`)
    .filter((subnet) => !used.some((address) => address.startsWith(`${subnet}.`)));
  if (free.length === 0) throw new Error("All addresses for networks of tests are in use.");
  return free[Math.floor(Math.random() * free.length)]!;
}

/** Accepts connections on a loopback port, and forwards them to the same port on another host. */
class Relay {
  readonly #listener: Listener;
  readonly #to: Address;
  readonly #connections: Set<Connection> = new Set();

  private constructor(listener: Listener, to: Address) {
    this.#listener = listener;
    this.#to = to;
    this.#acceptAll();
  }

  static async open(port: number, host: string): Promise<Relay> {
    return new Relay(await tcp.listen({ host: "127.0.0.1", port }), { host, port });
  }

  close(): void {
    this.#listener.close();
    for (const connection of this.#connections) connection.close();
  }

  async #acceptAll(): Promise<void> {
    while (true) {
      const client = await this.#listener.accept();
      if (client === null) break;
      this.#relay(client);
    }
  }

  async #relay(client: Connection): Promise<void> {
    const both = [client];
    this.#connections.add(client);
    try {
      const node = await tcp.connect(this.#to, { timeoutMs: CONNECT_TIMEOUT_MS });
      both.push(node);
      this.#connections.add(node);
      // When one side closes, close the other one, too. No program in these tests half-closes a
      // connection.
      await Promise.race([copy(client, node), copy(node, client)]);
    } catch {
      // The node refused the connection, or one side failed.
    }
    for (const connection of both) {
      connection.close();
      this.#connections.delete(connection);
    }
  }
}

async function copy(from: Connection, to: Connection): Promise<void> {
  const chunk = new Uint8Array(64 * 1024);
  while (true) {
    const count = await from.read(chunk);
    if (count === null) break;
    await to.write(chunk.subarray(0, count));
  }
}

/** Runs a program to completion. @throws if it fails. */
export async function mustRun(command: string, ...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command(command, { args }).output();
  if (success) return;
  throw new Error(`${command} ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
}

async function succeeds(command: string, ...args: string[]): Promise<boolean> {
  return (await new Deno.Command(command, { args }).output()).success;
}
