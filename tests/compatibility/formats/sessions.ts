/**
 * Records connections between two nodes with fixed keys and nonces: the handshake, a request, and
 * an error response.
 *
 * @module
 */

import assert from "node:assert/strict";
import { RejectedError } from "../../../server/common/errors.ts";
import type * as handshake from "../../../server/rpc/handshake.ts";
import { ClaimKind } from "../../../server/rpc/proof.ts";
import { RpcConnection } from "../../../server/rpc/rpc_connection.ts";
import type { Connection, Random } from "../../../world/mod.ts";
import { fake } from "../../helpers/fake.ts";
import { SeededRandom, SimClock, SimNetwork } from "../../sim/world/mod.ts";
import { ROOT } from "../releases.ts";
import { importCopy } from "./sources.ts";

const HANDSHAKE = "server/rpc/handshake.ts";
const KEY = Uint8Array.from({ length: 32 }, (_, at) => at);
const ADDRESS = { host: "callee", port: 1 };

/** Returns the bytes that each side sends, for each way to authenticate packets. */
export async function recordSessions(format: number): Promise<unknown> {
  // A node announces its newest version, and all proofs depend on that number.
  const text = Deno.readTextFileSync(new URL(HANDSHAKE, ROOT)).replace(
    /(const PROTOCOL_VERSION(?:_MIN)?\b.*= ).*/g,
    `$1${format};`,
  );
  const code = await importCopy<typeof handshake>(HANDSHAKE, text);
  return {
    tls: await record(code, { isEncrypted: true }),
    plain: await record(code, { isEncrypted: false }),
  };
}

async function record(code: typeof handshake, network: handshake.HandshakeOptions["network"]) {
  const clock = new SimClock();
  const sent = { caller: "", callee: "" };
  const hosts = new SimNetwork(clock, new SeededRandom("session"), {
    latencyMsMin: 1,
    latencyMsMax: 1,
  });
  const tap = (connection: Connection, side: keyof typeof sent): Connection => ({
    remote: connection.remote,
    read: (into) => connection.read(into),
    close: () => connection.close(),
    write(bytes) {
      sent[side] += bytes.toHex();
      return connection.write(bytes);
    },
  });
  const listener = await clock.settle(hosts.host("callee").listen(ADDRESS));
  const [caller, callee] = await clock.settle(Promise.all([
    hosts.host("caller").connect(ADDRESS, { timeoutMs: 1000 }).then((connection) =>
      code.initiateHandshake(tap(connection, "caller"), {
        ...nodeOptions(1),
        clock,
        network,
        forNode: 2,
        purpose: "stream",
      })
    ),
    listener.accept().then((connection) =>
      code.acceptHandshake(tap(connection!, "callee"), { ...nodeOptions(2), clock, network })
    ),
  ]));
  const options = { clock, connectionTimeoutMs: 60_000, onContact() {}, onClosed() {} };
  const dispatch = () => Promise.reject(new RejectedError("reason"));
  new RpcConnection(callee.connection, callee.reader, { ...options, dispatch }).start();
  const calls = new RpcConnection(caller.connection, caller.reader, options);
  calls.start();
  await assert.rejects(
    clock.settle(calls.call(3, Uint8Array.of(4), { timeoutMs: 1000 })),
    /reason/,
  );
  return sent;
}

function nodeOptions(nodeId: number): Omit<handshake.HandshakeOptions, "clock" | "network"> {
  const uuid = (n: number) => `00112233-4455-6677-8899-aabbccddee${nodeId}${n}`;
  return {
    random: fake<Random>({ uuid: () => uuid(0) }),
    self: () => ({
      nodeId,
      clusterId: uuid(1),
      incarnation: uuid(2),
      nodeEpoch: uuid(3),
      raftAddress: ADDRESS,
      clientAddress: { host: "::1", port: 2 },
      pastNodeEpochs: { confirmed: uuid(4), pending: [uuid(5)] },
      rollbackCounter: 6,
    }),
    keys: {
      own: () => Promise.resolve({ kind: ClaimKind.secret, endS: 7, key: KEY }),
      accepted: () => Promise.resolve([KEY]),
    },
    admit: () => ({ ok: true }),
    timeoutMs: 1000,
  };
}
