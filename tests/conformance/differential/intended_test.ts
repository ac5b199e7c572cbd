import assert from "node:assert/strict";
import type { Difference } from "./comparison.ts";
import { INTENDED } from "./intended.ts";

const WRONG_EPOCH = INTENDED.find(({ request }) => request.includes("with a wrong epoch, during"))!;
const REQUEST = { transactionalId: "<id>", producerEpoch: "<producerEpoch +1>" } as const;
const NAMED: Difference = {
  api: "InitProducerId",
  version: "newest",
  field: "error",
  item: "",
  kafka: "NONE",
  walrus: "PRODUCER_FENCED",
  kafkaItem: {},
  walrusItem: {},
  request: REQUEST,
  history: `Produce {"transactionalId":"<id>"}\nInitProducerId ${JSON.stringify(REQUEST)}\n`,
  hadOpenTransaction: true,
  known: new Map(),
  kafkaResponse: "",
};

Deno.test("A wrong epoch in an open transaction excuses only the rejection of that request", () => {
  assert.ok(WRONG_EPOCH.matches!(NAMED));
  const others: Partial<Difference>[] = [
    { api: "Fetch", field: "highWatermark", kafka: 2, walrus: 1 },
    { api: "EndTxn" },
    { kafka: "PRODUCER_FENCED", walrus: "NONE" },
    { walrus: "UNKNOWN_SERVER_ERROR" },
    { hadOpenTransaction: false },
    { request: { ...REQUEST, producerEpoch: "<producerEpoch>" } },
    { request: { ...REQUEST, transactionalId: "<unused>" } },
  ];
  assert.deepEqual(others.filter((other) => WRONG_EPOCH.matches!({ ...NAMED, ...other })), []);
});

Deno.test("An epoch that Kafka rejects ends a sequence only if it aborts a transaction", () => {
  const diverges = (api: string, hadOpenTransaction: boolean) =>
    WRONG_EPOCH.divergesAt!(`${api} newest {"error":"PRODUCER_FENCED"}`, {
      hadOpenTransaction,
      known: new Map(),
      request: REQUEST,
    });
  assert.equal(diverges("InitProducerId", true), true);
  assert.equal(diverges("InitProducerId", false), false);
  assert.equal(diverges("EndTxn", true), false);
});

Deno.test("A stopped static member excuses only another member's early partition", () => {
  const { matches } = INTENDED.find(({ request }) => request.includes("before it has revoked"))!;
  const early: Difference = {
    ...NAMED,
    api: "ConsumerGroupHeartbeat",
    field: "assigned",
    kafka: 0,
    walrus: 1,
    request: { instanceId: null },
    history: 'ConsumerGroupHeartbeat {"instanceId":"static","memberEpoch":-2}\n',
    known: new Map([["stopped while revoking", true]]),
  };
  assert.ok(matches!(early));
  assert.ok(!matches!({ ...early, known: new Map() }));
  assert.ok(!matches!({ ...early, request: { instanceId: "static" } }));
});
