import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { MemoryBudget, NO_QUOTA, RequestBugs } from "../common/mod.ts";
import { batchOf } from "../../storage/mod.ts";
import {
  type Clock,
  type Connection,
  CONNECTION_STEP_MS,
  type Listener,
  type Logger,
  NetworkError,
  silentLogger,
  sleep,
  TURN_MS,
} from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { type Broker, unavailableBroker } from "../broker/mod.ts";
import {
  CHECK_MS,
  CLIENT_CONNECTIONS_MAX,
  ClientListener,
  type ClientListenerDeps,
  LOGIN_TIMEOUT_MS,
  SWEEP_MS,
} from "./client_listener.ts";
import { REJECTION_MS_MAX } from "./detected_session.ts";
import type { Limit } from "../metrics/mod.ts";
import { UserQuotas } from "../quotas/mod.ts";
import { DisconnectError, type Session } from "./session.ts";
import { openText } from "./text/mod.ts";
import { testAccess } from "../../tests/helpers/protocols/mod.ts";
import { FakeConnection } from "../../tests/helpers/text/mod.ts";

const MAX_FRAME_BYTES = 1000;

function partsWith(
  clock: Clock,
  service: Broker,
  { logger = silentLogger, mustLogIn = false }: { logger?: Logger; mustLogIn?: boolean } = {},
): ClientListenerDeps {
  const text = openText({ maxFrameBytes: MAX_FRAME_BYTES });
  return {
    sessions: { text, kafka: null, http: null, tls: null },
    memory: new MemoryBudget(clock),
    partitionCount: () => 1,
    clock,
    logger,
    bugs: new RequestBugs({ clock, logger }),
    maxFrameBytes: MAX_FRAME_BYTES,
    openAccess: () => testAccess(service, { mustLogIn }),
    quotas: new UserQuotas({ clock, quotaOf: () => null }),
  };
}

function listenerWith(
  listener: Listener,
  ...deps: Parameters<typeof partsWith>
): ClientListener {
  return new ClientListener([listener], partsWith(...deps));
}

Deno.test("ClientListener gives a client of a starting node time to log in, and ends its wait at shutdown", async () => {
  const clock = new SimClock();
  const connections = [new FakeConnection(), new FakeConnection()];
  const pending = [...connections];
  const listener: Listener = {
    address: { host: "n1", port: 8080 },
    accept: () => Promise.resolve(pending.shift() ?? null),
    close: () => {},
  };
  const access = { ...testAccess(unavailableBroker("starting")) };
  const parts = { ...partsWith(clock, access.broker()), openAccess: () => access };
  const clients = new ClientListener([listener], parts);
  clients.startGate.close(LOGIN_TIMEOUT_MS);
  clients.start();
  await clock.runFor(CHECK_MS);
  connections[0]!.send(Uint8Array.of(5, 0, 0, 0, ...new TextEncoder().encode("GET t")));
  access.mustLogIn = true; // the node has loaded its users
  await clock.runFor(2 * CHECK_MS);
  assert.deepEqual(connections.map(({ isClosed }) => isClosed), [false, false]);
  clients.close();
  await clock.runFor(CHECK_MS);
  assert.equal(clients.connections.text, 0);
});

Deno.test("ClientListener logs plaintext clients and unreportable client errors once a minute", async () => {
  const errors = [new NetworkError("NoTls", "no TLS"), new DisconnectError("it has 9 bytes")];
  const broken: Connection = {
    remote: "n2:1",
    read: () => Promise.reject(errors[accepted % 2]),
    write: () => Promise.resolve(),
    close: () => {},
  };
  const clock = new SimClock();
  let accepted = 0;
  const listener: Listener = {
    address: { host: "n1", port: 8080 },
    accept: async () => {
      if (accepted++ > 0) await sleep(clock, 20_000);
      return accepted > 6 ? null : broken;
    },
    close: () => {},
  };
  const lines: string[] = [];
  const logger = { ...silentLogger, log: (_level: string, line: string) => lines.push(line) };
  const clients = listenerWith(listener, clock, unavailableBroker("not needed"), { logger });
  clients.start();
  await clock.runFor(120_000);
  assert.deepEqual(lines.sort(), [
    ...Array(2).fill("disconnected a client"),
    ...Array(2).fill("rejected a plaintext connection on a TLS port"),
  ]);
  clients.close();
});

Deno.test("ClientListener rejects a connection above the limit with `unavailable`", async () => {
  const idle = new FakeConnection();
  const last = new FakeConnection();
  const rejected = [last, new FakeConnection()];
  let accepted = 0;
  const listener: Listener = {
    address: { host: "n1", port: 8080 },
    accept: () => {
      accepted++;
      if (accepted <= CLIENT_CONNECTIONS_MAX) return Promise.resolve(idle);
      return Promise.resolve(rejected[accepted - CLIENT_CONNECTIONS_MAX - 1] ?? null);
    },
    close: () => {},
  };
  const clock = new SimClock();
  const lines: string[] = [];
  const logger = { ...silentLogger, log: (_level: string, line: string) => lines.push(line) };
  const clients = listenerWith(listener, clock, unavailableBroker("not needed"), { logger });
  clients.start();
  await clock.runFor(REJECTION_MS_MAX + 1);
  assert.deepEqual(rejected.map(({ responses }) => responses.length), [1, 1]);
  assert.deepEqual(lines, ["connection limit reached; rejecting new clients"]);
  // This error makes a client switch to another node, where a tail then resumes.
  assert.match(last.responses[0]!, /^ERR unavailable: /);
  assert.ok(last.isClosed);
  clients.close();
});

Deno.test("ClientListener keeps file descriptors back from clients", async () => {
  for (const [openFilesMax, connections] of [[256, 128], [4096, 3072]] as const) {
    const clock = new SimClock();
    const logged: unknown[] = [];
    const logger: Logger = {
      ...silentLogger,
      log: (_, __, fields) => logged.push(fields?.connections),
    };
    const clients = Array.from({ length: connections + 1 }, () => new FakeConnection());
    const deps = { ...partsWith(clock, unavailableBroker("not needed"), { logger }), openFilesMax };
    const listening = new ClientListener([listenerOf(clients)], deps);
    assert.deepEqual(logged, [connections]);
    listening.start();
    await clock.runFor(REJECTION_MS_MAX + 1);
    assert.deepEqual(clients.filter(({ isClosed }) => isClosed), [clients.at(-1)]);
    listening.close();
  }
});

Deno.test("ClientListener evicts unauthenticated connections only when the node is full", async () => {
  const clock = new SimClock();
  const clients = Array.from({ length: 200 }, () => new FakeConnection());
  const deps = partsWith(clock, unavailableBroker("not needed"), { mustLogIn: true });
  const listening = new ClientListener([listenerOf(clients)], { ...deps, openFilesMax: 256 });
  listening.start();
  await clock.runFor(1000);
  assert.deepEqual(clients.filter(({ isClosed }) => !isClosed), clients.slice(-128));
  listening.close();
});

Deno.test("ClientListener responds in HTTP at its limit, and /live succeeds", async () => {
  const clock = new SimClock();
  const requests = {
    "GET /live HTTP/1.1\r\n\r\n": /^HTTP\/1.1 200 .*retry-after.*\r\n\r\nlive\n$/s,
    "HEAD /live?a HTTP/1.1\r\n\r\n": /^HTTP\/1.1 200 .*\r\n\r\n$/s,
    "GET /lively HTTP/1.1\r\n\r\n": /^HTTP\/1.1 503 /,
    "POST /v1/topics HTTP/1.1\r\n\r\n": /^HTTP\/1.1 503 .*limit of 2 conn.*"code":"unavailable"/s,
  };
  const rejected = Object.entries(requests).map(([request, response]) => {
    const client = { connection: new FakeConnection(), request, response, received: "" };
    client.connection.write = (bytes) => {
      client.received += new TextDecoder().decode(bytes);
      return Promise.resolve();
    };
    return client;
  });
  const admitted = [new FakeConnection(), new FakeConnection()];
  const listener = listenerOf([...admitted, ...rejected.map(({ connection }) => connection)]);
  const deps = { ...partsWith(clock, unavailableBroker("not needed")), openFilesMax: 4 };
  const listening = new ClientListener([listener], deps);
  listening.start();
  for (const [start, end] of [[0, 6], [6, undefined]]) {
    for (const { connection, request } of rejected) {
      connection.send(new TextEncoder().encode(request.slice(start, end)));
    }
    await clock.runFor(10);
  }
  for (const { received, response } of rejected) assert.match(received, response);
  await clock.runFor(REJECTION_MS_MAX);
  assert.ok(rejected.every(({ connection }) => connection.isClosed));
  listening.close();
});

Deno.test("ClientListener closes rejected connections of a flood, and still admits the owner", async () => {
  const clock = new SimClock();
  const clients = Array.from({ length: 500 }, () => new FakeConnection());
  // As in a TLS handshake that the client never completes.
  for (const client of clients) client.isReadPaused = true;
  const owner = new FakeConnection();
  const ownerListener = listenerOf([owner]);
  const accept = ownerListener.accept;
  ownerListener.accept = () => sleep(clock, 500).then(accept);
  const deps = partsWith(clock, unavailableBroker("not needed"));
  const listening = new ClientListener([listenerOf(clients)], {
    ...deps,
    openFilesMax: 256,
    ownerListener,
  });
  listening.start();
  await clock.runFor(1000);
  assert.equal(clients.filter(({ isClosed }) => !isClosed).length, 128 + 32);
  assert.equal(owner.isClosed, false);
  listening.close();
});

Deno.test("ClientListener doesn't disconnect a client that reads a large response slowly", async () => {
  const clock = new SimClock();
  const bytesPerMs = 100;
  const message = new Uint8Array(10 * SWEEP_MS * bytesPerMs / 2);
  class SlowLine extends FakeConnection {
    override async write(bytes: Uint8Array): Promise<void> {
      await sleep(clock, bytes.length / bytesPerMs);
      if (this.isClosed) throw new Error("closed");
      await super.write(bytes);
    }
  }
  const line = new SlowLine();
  const listener = listenerOf([line]);
  const service = Object.assign(unavailableBroker("not needed"), {
    consume: () => Promise.resolve({ ...batchOf(message), isExhausted: true }),
  });
  const clients = listenerWith(listener, clock, fake<Broker>(service));
  clients.start();
  line.requests("GET t");
  await clock.runFor(6 * SWEEP_MS);
  assert.equal(line.responses.length, 1);
  assert.ok(!line.isClosed);
  clients.close();
});

for (const [kind, idleMs] of [["new", 0], ["reused", 2 * SWEEP_MS]] as const) {
  Deno.test(`ClientListener gives a request on a ${kind} connection a full interval`, async () => {
    const clock = new SimClock();
    const connection = new FakeConnection();
    const ended = Promise.withResolvers<void>();
    // Like an HTTP session, it doesn't count the first part of a request as progress.
    const session = { progress: 0, isMidRequest: false, bufferedBytes: 0 };
    let isEnded = false;
    Object.assign(session, { run: () => ended.promise, end: () => isEnded = true });
    const parts = partsWith(clock, unavailableBroker("not needed"));
    const sessions = { ...parts.sessions, http: () => fake<Session>(session) };
    const clients = new ClientListener([listenerOf([connection])], { ...parts, sessions });
    clients.start();
    connection.send(new TextEncoder().encode("GET / HTTP/1.1"));
    await clock.runFor(idleMs + SWEEP_MS - 10);
    session.isMidRequest = true;
    await clock.runFor(SWEEP_MS);
    assert.equal(isEnded, false);
    await clock.runFor(20);
    assert.equal(isEnded, true);
    ended.resolve();
    clients.close();
  });
}

Deno.test("ClientListener doesn't take a Kafka client that waits for the node's start for stalled", async () => {
  const clock = new SimClock();
  const connection = new FakeConnection();
  const clients = listenerWith(listenerOf([connection]), clock, unavailableBroker("starting"));
  clients.startGate.close(4 * SWEEP_MS);
  clients.start();
  connection.send(Uint8Array.of(0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0)); // ApiVersions
  await clock.runFor(3 * SWEEP_MS);
  assert.deepEqual([clients.connections.kafka, connection.isClosed], [1, false]);
  clients.close();
});

Deno.test("ClientListener.drain() gives clients that handle `unavailable` a grace period, and closes others", async () => {
  const clock = new SimClock();
  const [versed, plain, quiet] = [new FakeConnection(), new FakeConnection(), new FakeConnection()];
  const late = new FakeConnection();
  const listener = listenerOf([versed, plain, quiet, late]);
  const service = unavailableBroker("this node is stopping");
  const clients = listenerWith(listener, clock, service);
  clients.start();
  versed.requests("PING");
  quiet.requests("AUTH x");
  await clock.runFor(1);
  quiet.requests("PING"); // a health check
  await clock.runFor(5000);
  late.requests("PING"); // a health check before the first request
  await clock.runFor(1);
  const drained = clients.drain(1000);
  await clock.runFor(1);
  for (const client of [versed, plain, quiet, late]) client.requests("PUT t 1");
  await clock.settle(drained);
  assert.deepEqual(versed.responses, ["OK", "ERR unavailable: this node is stopping"]);
  assert.deepEqual(plain.responses, []);
  assert.deepEqual(quiet.responses, ["OK", "OK"]);
  assert.deepEqual(late.responses, ["OK"]);
  assert.ok([versed, plain, quiet, late].every(({ isClosed }) => isClosed));
  clients.close();
});

Deno.test("ClientListener closes connections that don't authenticate within the timeout", async () => {
  for (const mustLogIn of [true, false]) {
    const clock = new SimClock();
    const silent = new FakeConnection();
    const listener = listenerOf([silent]);
    const service = unavailableBroker("not needed");
    const clients = listenerWith(listener, clock, service, { mustLogIn });
    clients.start();
    await clock.runFor(LOGIN_TIMEOUT_MS - 1);
    assert.ok(!silent.isClosed);
    await clock.runFor(2);
    assert.equal(silent.isClosed, mustLogIn);
    clients.close();
  }
});

Deno.test("ClientListener disconnects a client that is logged out", async () => {
  const clock = new SimClock();
  const [idle, other] = [new FakeConnection(), new FakeConnection()];
  const listener = listenerOf([idle, other]);
  const loggedOut = new Set<Connection>();
  const clients = new ClientListener([listener], {
    ...partsWith(clock, unavailableBroker("not needed")),
    openAccess: (connection) => ({
      ...testAccess({}),
      get mustLogIn() {
        return loggedOut.has(connection);
      },
    }),
  });
  clients.start();
  for (const client of [idle, other]) client.requests("PING");
  await clock.runFor(10 * CHECK_MS);
  loggedOut.add(idle);
  await clock.runFor(CHECK_MS + 1);
  assert.deepEqual(idle.responses, ["OK", "ERR password required: log in again"]);
  assert.deepEqual([idle.isClosed, other.isClosed], [true, false]);
  clients.close();
});

Deno.test("ClientListener closes only the affected connection if a client doesn't read its login response", async () => {
  const clock = new SimClock();
  const clients = [new FakeConnection(), new FakeConnection(), new FakeConnection()];
  const listener = listenerOf(clients);
  const states = new Map<Connection, { mustLogIn: boolean }>();
  const listening = new ClientListener([listener], {
    ...partsWith(clock, unavailableBroker("not needed")),
    openAccess: (connection, onLogIn) => {
      const access = {
        ...testAccess({}, { mustLogIn: true }),
        logInWith: () => {
          access.mustLogIn = false;
          return Promise.resolve(onLogIn());
        },
      };
      states.set(connection, access);
      return access;
    },
  });
  listening.start();
  const [changed, stuck, reading] = clients as [FakeConnection, FakeConnection, FakeConnection];
  for (const client of [changed, stuck]) client.isReadPaused = true;
  for (const client of clients) client.requests("PING", "AUTH alice secret");
  await clock.runFor(1);
  // The password changes, so the node tries to send a disconnect reason while the login response is
  // still pending.
  states.get(changed)!.mustLogIn = true;
  await clock.runFor(CHECK_MS);
  assert.deepEqual(clients.map(({ isClosed }) => isClosed), [true, false, false]);
  await clock.runFor(2 * SWEEP_MS);
  assert.deepEqual(clients.map(({ isClosed }) => isClosed), [true, true, false]);
  assert.equal(reading.responses.at(-1), "OK");
  listening.close();
});

Deno.test("ClientListener rejects a login that exceeds the user's connection quota", async () => {
  const clock = new SimClock();
  const clients = [new FakeConnection(), new FakeConnection(), new FakeConnection()];
  const listener = listenerOf(clients);
  const quota = { ...NO_QUOTA, connections: 1 };
  const quotas = new UserQuotas({ clock, quotaOf: (user) => user === "alice" ? quota : null });
  const lines: string[] = [];
  const service = unavailableBroker("not needed");
  const listening = new ClientListener([listener], {
    ...partsWith(clock, service),
    logger: {
      ...silentLogger,
      log: (_level, message) => {
        lines.push(message);
      },
    },
    quotas,
    openAccess: (_connection, onLogIn) => {
      const access = {
        ...testAccess(service),
        user: null as string | null,
        logInWith: async (name: Uint8Array) => {
          access.user = new TextDecoder().decode(name);
          await Promise.resolve();
          onLogIn();
        },
      };
      return access;
    },
  });
  listening.start();
  for (const [i, name] of ["alice", "bob", "alice"].entries()) {
    clients[i]!.requests(`AUTH ${name}`);
    await clock.runFor(1);
  }
  assert.deepEqual(clients.map(({ responses: [response] }) => response?.slice(0, 16)), [
    "OK",
    "OK",
    "ERR unavailable:",
  ]);
  assert.deepEqual(lines, ["user exceeded its connection quota"]);
  const limit = listening.metrics.find((each) => "limit" in each) as Limit;
  assert.deepEqual(await limit.use(), { used: 2, max: 1, by: { user: "alice" } });
  quotas.connectionsMax = () => assert.fail("the connections of a user are counted again");
  clients[0]!.requests("AUTH alice");
  await clock.runFor(1);
  assert.equal(clients[0]!.responses.at(-1), "OK");
  listening.close();
});

Deno.test("ClientListener reserves a fair share of connections for other users", async () => {
  const clock = new SimClock();
  const share = Math.floor(CLIENT_CONNECTIONS_MAX * 2 / 3);
  const [ann, bob] = [new FakeConnection(), new FakeConnection()];
  const service = unavailableBroker("not needed");
  const listening = new ClientListener([
    listenerOf([...Array(share).fill(new FakeConnection()), ann, bob]),
  ], {
    ...partsWith(clock, service),
    openAccess: (_connection, onLogIn) => {
      const logInWith = (name: Uint8Array) => {
        access.user = new TextDecoder().decode(name);
        return Promise.try(onLogIn);
      };
      const access = { ...testAccess(service), user: "ann", logInWith };
      return access;
    },
  });
  listening.start();
  await clock.runFor(1);
  bob.requests("AUTH bob");
  await clock.runFor(1);
  ann.requests("AUTH ann");
  await clock.runFor(1);
  assert.deepEqual(bob.responses, ["OK"]);
  assert.match(
    ann.responses[0]!,
    /^ERR unavailable: user ann has reached its limit of \d+ connections/,
  );
  listening.close();
});

/** A listener that accepts only the given connections. */
function listenerOf(clients: readonly Connection[]): Listener {
  const connections: (Connection | null)[] = [...clients, null];
  return {
    address: { host: "n1", port: 8080 },
    accept: () => Promise.resolve(connections.shift()!),
    close: () => {},
  };
}

Deno.test("ClientListener yields between new connections whose first requests arrive simultaneously", async () => {
  const clock = new SimClock();
  const perTurn = TURN_MS / CONNECTION_STEP_MS;
  const connections = Array.from({ length: 5 * perTurn }, () => new FakeConnection());
  const waiting = [...connections];
  const clients = listenerWith(
    {
      address: { host: "n1", port: 8080 },
      accept: () => Promise.resolve(waiting.pop() ?? null),
      close: () => {},
    },
    clock,
    unavailableBroker("not needed"),
  );
  clients.start();
  await clock.runFor(1);
  const answered = () => connections.filter(({ responses }) => responses.length > 0).length;
  for (const connection of connections) connection.requests("PING");
  await new Promise((resolve) => setTimeout(resolve));
  assert.equal(answered(), perTurn);
  await clock.runFor(1);
  assert.equal(answered(), connections.length);
  clients.close();
});
