import { deepEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { FrameReader } from "../../../wire/mod.ts";
import { encodeResponse } from "../../../server/protocols/kafka/frames.ts";
import { concatBytes } from "../../../world/mod.ts";
import { skippable } from "../../../tests/helpers/world/mod.ts";
import { text, type WireProtocol } from "./protocol.ts";
import { KafkaProtocol } from "./kafka_protocol.ts";
import { type LoadPlan, runLoad } from "./load.ts";
import { RedisProtocol } from "./redis_protocol.ts";
import { findTools } from "./tools.ts";
import { PartitionsProtocol, WalrusProtocol } from "./walrus_protocol.ts";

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

/** Each protocol, with a successful response and an error response. */
const CASES: readonly [string, WireProtocol, Uint8Array, Uint8Array][] = [
  ["Walrus", new WalrusProtocol("t"), text("\x02\0\0\0OK"), text("\x08\0\0\0ERR oops")],
  ["Redis", new RedisProtocol(), text("$15\r\n1700000000000-0\r\n"), text("-ERR oops\r\n")],
  ["Kafka", new KafkaProtocol("t"), kafkaResponse(0, null), kafkaResponse(3, "oops")],
];

function kafkaResponse(errorCode: number, errorMessage: string | null): Uint8Array {
  const partitionResponses = [{ index: 0, errorCode, baseOffset: 5, errorMessage }];
  const responses = [{ name: "t", partitionResponses }];
  return concatBytes(
    encodeResponse({ api: "Produce", version: 9, correlationId: 1 }, { responses }),
  );
}

/**
 * Runs the load generator against a server that sends one response per request, in chunks of
 * `chunkBytes`.
 */
async function loadServer(
  protocol: WireProtocol,
  plan: Omit<LoadPlan, "ports">,
  { response, chunkBytes, responsesMax = Infinity }: {
    response: Uint8Array;
    chunkBytes: number;
    responsesMax?: number;
  },
) {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let requests = 0;
  const serve = async (connection: Deno.TcpConn, number: number) => {
    connection.setNoDelay();
    const requestBytes = protocol.request(new Uint8Array(SIZE_BYTES), number).length;
    let unanswered = 0;
    const into = new Uint8Array(65536);
    while (true) {
      const count = await connection.read(into);
      if (count === null) break;
      unanswered += count;
      for (; unanswered >= requestBytes; unanswered -= requestBytes) {
        if (++requests > responsesMax) continue;
        for (let at = 0; at < response.length; at += chunkBytes) {
          await connection.write(response.subarray(at, at + chunkBytes));
        }
      }
    }
    connection.close();
  };
  const serving: Promise<void>[] = [];
  const accepting = (async () => {
    for await (const connection of listener) {
      // The generator may exit, or reject a response, before it has read all data.
      serving.push(serve(connection, serving.length).catch(() => connection.close()));
    }
  })();
  try {
    const ports = [listener.addr.port];
    return { result: await runLoad(tools.load, protocol, { ...plan, ports }), requests };
  } finally {
    listener.close();
    await accepting.catch(() => {});
    await Promise.all(serving);
  }
}

/**
 * Retries with a longer duration if only the first requests got responses, because the host may
 * have been busy.
 */
async function loadLongEnough(
  protocol: WireProtocol,
  server: { response: Uint8Array; chunkBytes: number },
) {
  for (let { seconds } = PLAN;; seconds *= 2) {
    const run = await loadServer(protocol, { ...PLAN, seconds }, server);
    if (run.result.answered > PLAN.connections * PLAN.group) return run;
    ok(seconds < 30, `${run.result.answered} responses`);
  }
}

for (const [name, protocol, good, bad] of CASES) {
  Deno.test({
    ...skippable(`runLoad() counts ${name}'s responses once, however the stream is split`, whyNot),
    fn: async () => {
      for (const chunkBytes of [1, 5, good.length]) {
        const { result, requests } = await loadLongEnough(protocol, { response: good, chunkBytes });
        deepEqual([result.sent, result.answered], [requests, requests]);
        ok(result.keepsUp && result.perSecond > 0 && result.p99Ms >= result.p50Ms);
      }
    },
  });

  Deno.test({
    ...skippable(`runLoad() throws ${name}'s error response to a rejected request`, whyNot),
    fn: async () => {
      const response = { response: bad, chunkBytes: bad.length };
      await rejects(loadServer(protocol, PLAN, response), /failed with the response: .*oops/);
    },
  });
}

Deno.test({
  ...skippable("runLoad() sends requests on a fixed schedule if a rate is set", whyNot),
  fn: async () => {
    const [, protocol, response] = CASES[0]!;
    const plan = { ...PLAN, rate: 2000, seconds: 0.2 };
    const { result } = await loadServer(protocol, plan, { response, chunkBytes: response.length });
    // The last burst is due exactly at the end.
    ok(result.sent >= 400 && result.sent <= 404, `${result.sent} requests`);
    strictEqual(result.answered, result.sent);
  },
});

Deno.test({
  ...skippable(
    "runLoad() sends each connection's requests in order, also after partial writes",
    whyNot,
  ),
  fn: async () => {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    // The requests differ in size, and more of them are in flight than fit in a socket buffer.
    const protocol = new PartitionsProtocol("t", 11);
    const response = CASES[0]![2];
    const plan = { ...PLAN, connections: 2, group: 20, sizeBytes: 300_000 };
    const ran = runLoad(tools.load, protocol, { ...plan, ports: [listener.addr.port] });
    const connections = [await listener.accept(), await listener.accept()];
    const names = await Promise.all(connections.map(async (connection) => {
      using _ = connection;
      const reader = new FrameReader();
      const names: string[] = [];
      while (true) {
        const count = await connection.read(reader.space());
        if (count === null) break;
        for (reader.filled(count); reader.next() === "frame"; await connection.write(response)) {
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
