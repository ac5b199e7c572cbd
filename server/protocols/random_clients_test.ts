/**
 * Runs random clients of all protocols while passwords change and the node shuts down. The clients
 * send valid and invalid requests, and some never read. A client's behavior may close only its own
 * connection.
 */
import assert from "node:assert/strict";
import { FrameWriter } from "../../wire/mod.ts";
import { crc32cByTables, DiskFullError } from "../../storage/mod.ts";
import {
  type Clock,
  concatBytes,
  type Connection,
  type Logger,
  silentLogger,
  sleep,
} from "../../world/mod.ts";
import { SeededRandom, SimNetwork } from "../../tests/sim/world/mod.ts";
import type { Broker } from "../broker/mod.ts";
import { type AclBinding, MemoryBudget, RequestBugs, UnauthenticatedError } from "../common/mod.ts";
import { DecompressionBudget } from "../records/mod.ts";
import { producedBatch } from "../../tests/helpers/records/mod.ts";
import { UserQuotas } from "../quotas/mod.ts";
import { BrokerCaller } from "../auth/callers.ts";
import type { Access } from "../auth/mod.ts";
import { ClientListener, SWEEP_MS } from "./client_listener.ts";
import { openHttp } from "./http/mod.ts";
import { encodeRequest, type SentRequest } from "./kafka/client/mod.ts";
import type { ApiName } from "./kafka/frames.ts";
import { openKafka } from "./kafka/mod.ts";
import { openText } from "./text/mod.ts";
import { testAccess } from "../../tests/helpers/protocols/mod.ts";
import { startedCluster } from "../../tests/sim/directed_cluster.ts";

const MAX_FRAME_BYTES = 100_000;
const CLIENTS = 30;
const ADDRESS = { host: "node", port: 1 };
const encoder = new TextEncoder();

/**
 * A single user. Its password is `secret` plus a version number that increases with each change.
 */
class Users {
  version = 0;

  /** The clients that authenticated with the current password, or without one. */
  callerNow(name: string): BrokerCaller {
    const version = name === "" ? -1 : this.version;
    const isLoggedOut = () => version !== this.version;
    return new class extends BrokerCaller {
      readonly name = name;
      readonly mayChangeUsers = false;
      get mustLogIn() {
        return isLoggedOut();
      }
      override may(): boolean {
        return true;
      }
      protected grants(): readonly AclBinding[] {
        return [];
      }
    }();
  }

  open(broker: Broker, onLogIn: () => void): Access {
    let caller = this.callerNow("");
    const logIn = async (secret: string) => {
      await undefined;
      if (secret !== `secret ${this.version}`) throw new UnauthenticatedError("wrong password");
      caller = this.callerNow("alice");
      onLogIn();
    };
    const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
    return {
      ...testAccess(broker),
      get user() {
        return caller.mustLogIn ? null : caller.name;
      },
      get mustLogIn() {
        return caller.mustLogIn;
      },
      isClusterOpen: false,
      broker: () => caller.view(broker),
      logIn: (_name, password) => logIn(textOf(password)),
      logInWith: (secret) => logIn(textOf(secret)),
      startScram: () => {
        throw new UnauthenticatedError("use PLAIN");
      },
    };
  }
}

/** Adds latency and full disks to the appends of a broker. */
function slowBroker(
  real: Broker,
  { clock, random }: { clock: Clock; random: SeededRandom },
): Broker {
  const wait = () => sleep(clock, random.below(20));
  return {
    ...real,
    async put() {
      await wait();
      return 0;
    },
    maybePut(_partition, _values, waiter) {
      if (random.below(3) === 0) return false;
      const isFull = random.below(3) === 0;
      wait().then(() =>
        isFull ? waiter.reject(new DiskFullError("the disk is full")) : waiter.resolve(0)
      );
      return true;
    },
    waitForData(_waits, waitMs) {
      const { promise: done, resolve } = Promise.withResolvers<void>();
      clock.after(waitMs, resolve);
      return { done, cancel: resolve };
    },
  };
}

/** Generates random requests of one protocol, some of them invalid. */
class Requests {
  readonly #random: SeededRandom;
  readonly #users: Users;
  readonly #make: () => Uint8Array;

  constructor(random: SeededRandom, users: Users) {
    this.#random = random;
    this.#users = users;
    this.#make = random.pick([() => this.#text(), () => this.#kafka(), () => this.#http()]);
  }

  next(): Uint8Array {
    const count = this.#random.pick([1, 1, 2, 40]);
    const bytes = concatBytes(Array.from({ length: count }, () => this.#make()));
    // Corrupt one byte in one of 30 writes.
    if (this.#random.below(30) === 0) {
      bytes[this.#random.below(bytes.length)]! ^= 1 + this.#random.below(255);
    }
    return this.#random.below(30) === 0
      ? bytes.subarray(0, this.#random.below(bytes.length))
      : bytes;
  }

  /** Usually the correct password. */
  get #secret(): string {
    return `secret ${this.#users.version + (this.#random.below(10) === 0 ? 1 : 0)}`;
  }

  #text(): Uint8Array {
    const request = this.#random.pick([
      "PING",
      "PUT t 1",
      "PUT t 2",
      "GET t",
      "METRICS",
      "nonsense",
      "STATE t",
      `PUT t ${"x".repeat(5000)}`,
      `AUTH ${this.#secret}`,
      `AUTH ${this.#secret}`,
      "",
    ]);
    const writer = new FrameWriter();
    writer.addFrame(encoder.encode(request));
    return writer.bytes.slice();
  }

  #kafka(): Uint8Array {
    const records = producedBatch({ values: ["x".repeat(this.#random.pick([1, 3000, 60_000]))] });
    const partitionData = [{ index: 0, records }];
    const long = Array.from({ length: 3 }, () => partitionData[0]!);
    const produce = (acks: number, data = partitionData) =>
      this.#ask("Produce", 9, { acks, topicData: [{ name: "t", partitionData: data }] });
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1e6 }];
    return this.#random.pick([
      () => this.#ask("ApiVersions", 3, { clientSoftwareName: "test" }),
      () => this.#ask("Metadata", 9, { topics: [{ name: "t" }] }),
      () => this.#ask("Metadata", 9, { topics: null }),
      () => produce(-1),
      () => produce(-1, long),
      () => produce(0),
      () =>
        this.#ask("Fetch", 11, {
          maxWaitMs: 2000,
          minBytes: 1,
          topics: [{ topic: "t", partitions }],
        }),
      () => this.#ask("SaslHandshake", 1, { mechanism: "PLAIN" }),
      () => this.#ask("SaslHandshake", 1, { mechanism: "PLAIN" }),
      () =>
        this.#ask("SaslAuthenticate", 2, { authBytes: encoder.encode(`\0alice\0${this.#secret}`) }),
      () =>
        this.#ask("SaslAuthenticate", 2, { authBytes: encoder.encode(`\0alice\0${this.#secret}`) }),
    ])();
  }

  #ask<N extends ApiName>(api: N, version: number, body: SentRequest<N>): Uint8Array {
    const header = { api, version, clientId: "test", correlationId: 1 };
    const request = encodeRequest(header as Parameters<typeof encodeRequest<N>>[0], body);
    const frame = new Uint8Array(4 + request.length);
    new DataView(frame.buffer).setInt32(0, request.length);
    frame.set(request, 4);
    return frame;
  }

  #http(): Uint8Array {
    const login = `Authorization: Basic ${btoa(`alice:${this.#secret}`)}\r\n`;
    const head = `HTTP/1.1\r\nHost: localhost\r\n${this.#random.below(4) === 0 ? "" : login}`;
    return encoder.encode(this.#random.pick([
      `GET /live ${head}\r\n`,
      `GET /v1/topics ${head}\r\n`,
      `GET /nothing ${head}\r\n`,
      `GET /v1/topics/t/messages?offset=0 ${head}\r\n`,
      `GET /openapi.json ${head}\r\n`,
      `GET /v1/topics/t/messages/live?offset=0 ${head}\r\n`,
      `POST /v1/topics/t/messages ${head}Content-Length: 5\r\n\r\nhello`,
    ]));
  }
}

/** Sends and reads at a random rate, until the node closes the connection or the run ends. */
async function act(
  connection: Connection,
  { clock, endMs, random, users }: {
    clock: Clock;
    endMs: number;
    random: SeededRandom;
    users: Users;
  },
): Promise<void> {
  const requests = new Requests(random, users);
  const pauseMs = random.pick([20, 200, 2000]);
  let isOver = false;
  const read = async () => {
    // Some clients read immediately, some late, and some never.
    await sleep(clock, random.pick([0, 0, 100, 50_000, Infinity]));
    const into = new Uint8Array(random.pick([100, 10_000]));
    while (!isOver && await connection.read(into) !== null) {
      if (random.below(20) === 0) await sleep(clock, random.below(2 * pauseMs));
    }
    isOver = true;
  };
  read().catch(() => isOver = true);
  while (!isOver && clock.nowMs() < endMs) {
    await connection.write(requests.next()).catch(() => isOver = true);
    await sleep(clock, random.below(2 * pauseMs));
  }
  if (random.below(2) === 0) connection.close();
}

async function run(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const { clock, machines } = await startedCluster(`${seed}`, { nodes: 1 });
  const windowBytes = random.pick([50, 500, 20_000, 256 * 1024]);
  const network = new SimNetwork(clock, random.fork("network"), { windowBytes });
  const broker = slowBroker(machines[0]!.node!.broker, { clock, random: random.fork("broker") });
  await clock.settle(broker.register("t"));
  const users = new Users();
  const faults: string[] = [];
  const parts = {
    crc32c: crc32cByTables,
    maxFrameBytes: MAX_FRAME_BYTES,
    decompression: new DecompressionBudget(clock),
  };
  const listening = network.host("node").listen(ADDRESS);
  const logger: Logger = {
    ...silentLogger,
    log: (level, line, fields) => {
      if (level === "error") faults.push(`${line} ${fields?.error}`);
    },
  };
  const clients = new ClientListener([await clock.settle(listening)], {
    memory: new MemoryBudget(clock),
    partitionCount: () => 1,
    sessions: {
      text: openText(parts),
      kafka: openKafka({ ...parts, self: { nodeId: 1, addresses: [ADDRESS] } }),
      http: openHttp({
        ...parts,
        isEncrypted: false,
        loadConsole: null,
        hasPublicMetrics: false,
        names: () => ({ ownNames: [], isLocal: false }),
        reports: () => broker,
      }),
      tls: null,
    },
    clock,
    logger,
    bugs: new RequestBugs({ clock, logger }),
    maxFrameBytes: MAX_FRAME_BYTES,
    openAccess: (_connection, onLogIn) => users.open(broker, onLogIn),
    quotas: new UserQuotas({ clock, quotaOf: () => null }),
  });
  clients.start();
  const endMs = 2 * SWEEP_MS;
  const done = Promise.all(Array.from({ length: CLIENTS }, async (_, i) => {
    const own = random.fork(`client ${i}`);
    await sleep(clock, own.below(endMs / 2));
    const connection = await network.host(`c${i}`).connect(ADDRESS, { timeoutMs: 1000 });
    await act(connection, { clock, endMs, random: own, users });
  }));
  const changes = random.fork("changes");
  for (let changeMs = changes.below(10_000); changeMs < endMs; changeMs += changes.below(10_000)) {
    clock.after(changeMs, () => users.version++);
  }
  await clock.runFor(endMs + 1);
  // A client that stops reading must be disconnected, regardless of which component wrote last.
  await clock.runFor(2 * SWEEP_MS);
  await clock.settle(clients.drain(10_000));
  assert.deepEqual(clients.connections, { text: 0, kafka: 0, http: 0, tls: 0, unknown: 0 });
  clients.close();
  assert.deepEqual(faults, []);
  void done;
}

for (let seed = 1; seed <= 10; seed++) {
  Deno.test(`Random clients affect only their own connections (seed ${seed})`, () => run(seed));
}
