import { deepEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { FrameReader } from "../../../client/mod.ts";
import { encodeResponse } from "../../../server/protocols/kafka/frames.ts";
import { concatBytes } from "../../../world/mod.ts";
import { skippable } from "../../../tests/helpers/world/mod.ts";
import { type Dialect, text } from "./dialect.ts";
import { KafkaDialect } from "./kafka_dialect.ts";
import { type LoadPlan, runLoad } from "./load.ts";
import { NatsDialect } from "./nats_dialect.ts";
import { RedisDialect } from "./redis_dialect.ts";
import { findTools } from "./tools.ts";
import { PartitionsDialect, WalrusDialect } from "./walrus_dialect.ts";

const { tools, missing } = await findTools(new Set(["load"]));
const whyNot = missing.get("load") ?? null;

const SIZE_BYTES = 10;
const PLAN: Omit<LoadPlan, "ports"> = {
  connections: 3,
  group: 4,
  sizeBytes: SIZE_BYTES,
  warmUpSeconds: 0,
  seconds: 0.1,
};

/** Each protocol, with a success and an error. */
const ANSWERS: readonly [string, Dialect, Uint8Array, Uint8Array][] = [
  ["Walrus", new WalrusDialect("t"), text("\x02\0\0\0OK"), text("\x08\0\0\0ERR oops")],
  ["Redis", new RedisDialect(), text("$15\r\n1700000000000-0\r\n"), text("-ERR oops\r\n")],
  [
    "NATS",
    new NatsDialect(),
    text('PING\r\nMSG inbox.1 1 26\r\n{"stream":"BENCH","seq":1}\r\n'),
    text('MSG inbox.1 1 16\r\n{"error":"oops"}\r\n'),
  ],
  ["Kafka", new KafkaDialect("t"), kafkaResponse(0, null), kafkaResponse(3, "oops")],
];

function kafkaResponse(errorCode: number, errorMessage: string | null): Uint8Array {
  const partitionResponses = [{ index: 0, errorCode, baseOffset: 5, errorMessage }];
  const responses = [{ name: "t", partitionResponses }];
  return concatBytes(
    encodeResponse({ api: "Produce", version: 9, correlationId: 1 }, { responses }),
  );
}

/**
 * Runs the load generator with a server that answers as many requests as it gets, and then nothing more. Responses
 * are sent in pieces of `pieceBytes`.
 */
async function loadServer(
  dialect: Dialect,
  plan: Omit<LoadPlan, "ports">,
  { answer, pieceBytes, responsesMax = Infinity }: {
    answer: Uint8Array;
    pieceBytes: number;
    responsesMax?: number;
  },
) {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let requests = 0;
  const serve = async (connection: Deno.TcpConn, number: number) => {
    connection.setNoDelay();
    const requestBytes = dialect.request(new Uint8Array(SIZE_BYTES), number).length;
    let unanswered = -(dialect.greeting?.(number).length ?? 0);
    const into = new Uint8Array(65536);
    for (let count; (count = await connection.read(into)) !== null;) {
      unanswered += count;
      for (; unanswered >= requestBytes; unanswered -= requestBytes) {
        if (++requests > responsesMax) continue;
        for (let at = 0; at < answer.length; at += pieceBytes) {
          await connection.write(answer.subarray(at, at + pieceBytes));
        }
      }
    }
    connection.close();
  };
  const serving: Promise<void>[] = [];
  const accepting = (async () => {
    for await (const connection of listener) {
      // The generator may end, or refuse a response, before it has read everything.
      serving.push(serve(connection, serving.length).catch(() => connection.close()));
    }
  })();
  try {
    const ports = [listener.addr.port];
    return { result: await runLoad(tools.load, dialect, { ...plan, ports }), requests };
  } finally {
    listener.close();
    await accepting.catch(() => {});
    await Promise.all(serving);
  }
}

/** Runs again for longer if only the first requests were answered: the machine may have been busy with something else. */
async function loadLongEnough(
  dialect: Dialect,
  server: { answer: Uint8Array; pieceBytes: number },
) {
  for (let { seconds } = PLAN;; seconds *= 2) {
    const run = await loadServer(dialect, { ...PLAN, seconds }, server);
    if (run.result.answered > PLAN.connections * PLAN.group) return run;
    ok(seconds < 30, `${run.result.answered} responses`);
  }
}

for (const [name, dialect, good, bad] of ANSWERS) {
  Deno.test({
    ...skippable(`runLoad() counts ${name}'s responses once, however the stream is split`, whyNot),
    fn: async () => {
      for (const pieceBytes of [1, 5, good.length]) {
        const { result, requests } = await loadLongEnough(dialect, { answer: good, pieceBytes });
        deepEqual([result.sent, result.answered], [requests, requests]);
        ok(result.keepsUp && result.perSecond > 0 && result.p99Ms >= result.p50Ms);
      }
    },
  });

  Deno.test({
    ...skippable(`runLoad() throws what ${name} answered when it refuses a request`, whyNot),
    fn: async () => {
      const answer = { answer: bad, pieceBytes: bad.length };
      await rejects(loadServer(dialect, PLAN, answer), /was answered with: .*oops/);
    },
  });
}

Deno.test({
  ...skippable("runLoad() sends requests at fixed times if it is given a rate", whyNot),
  fn: async () => {
    const [, dialect, answer] = ANSWERS[0]!;
    const plan = { ...PLAN, rate: 2000, seconds: 0.2 };
    const { result } = await loadServer(dialect, plan, { answer, pieceBytes: answer.length });
    // The last group is due just at the end.
    ok(result.sent >= 400 && result.sent <= 404, `${result.sent} requests`);
    strictEqual(result.answered, result.sent);
  },
});

Deno.test({
  ...skippable("runLoad() sends each connection's requests in turn, also in parts", whyNot),
  fn: async () => {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    // They have different lengths, and more of them are in flight than a socket takes.
    const dialect = new PartitionsDialect("t", 11), answer = ANSWERS[0]![2];
    const plan = { ...PLAN, connections: 2, group: 20, sizeBytes: 300_000 };
    const ran = runLoad(tools.load, dialect, { ...plan, ports: [listener.addr.port] });
    const connections = [await listener.accept(), await listener.accept()];
    const names = await Promise.all(connections.map(async (connection) => {
      using _ = connection;
      const reader = new FrameReader(), names: string[] = [];
      for (let count; (count = await connection.read(reader.space())) !== null;) {
        for (reader.filled(count); reader.next() === "frame"; await connection.write(answer)) {
          const head = reader.bytes.subarray(reader.start, reader.start + 10);
          names.push(new TextDecoder().decode(head).split(" ")[1]!);
        }
      }
      return names;
    }));
    strictEqual((await ran).answered, names.flat().length);
    const cycles = ["t t/2 t/4 t/6 t/8 t/10".split(" "), "t/1 t/3 t/5 t/7 t/9".split(" ")];
    deepEqual(names, cycles.map((own, i) => names[i]!.map((_, n) => own[n % own.length])));
  },
});
