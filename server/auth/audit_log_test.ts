import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { type Logger, silentLogger } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { type Broker, type TopicDescription, unavailableBroker } from "../broker/mod.ts";
import { ForbiddenError, OutcomeUnknownError } from "../common/mod.ts";
import { auditedBroker } from "./audited_broker.ts";
import { AuditLog, FAILURE_CHARS_MAX, FAILURES_MAX } from "./audit_log.ts";

const DONE = () => Promise.resolve();

/** Returns an audited broker with the single topic `logs`, and the audit lines that it writes. */
function audited(broker: Partial<Broker>) {
  const lines: unknown[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (_level, message, fields) => {
      lines.push([message, fields?.["resource"], fields?.["details"], fields?.["result"]]);
    },
  };
  const logs = { name: "logs", partitions: [{}], settings: {} };
  const calls = {
    describeTopic: (name: string) =>
      Promise.resolve(name === "logs" ? fake<TopicDescription>(logs) : null),
    partitions: { isKnown: (name: string) => name === "logs" },
    ...broker,
  };
  const client = { client: "10.0.0.7:1", log: new AuditLog(logger, new SimClock()), user: "alice" };
  return {
    lines,
    broker: auditedBroker({ ...unavailableBroker("not needed"), ...fake<Broker>(calls) }, client),
  };
}

Deno.test("auditedBroker() records a REGISTER only if it changes something", async () => {
  const { broker, lines } = audited({ register: DONE });
  await broker.register("logs");
  await broker.register("logs", { partitions: 1, settings: {} });
  assert.deepEqual(lines, []);
  await broker.register("logs", { partitions: 3, settings: {} });
  await broker.register("other", {
    partitions: null,
    settings: { "replication.factor": "1" },
  });
  assert.deepEqual(lines, [
    ["alter topic", "logs", "partitions=3", "success"],
    ["create topic", "other", "replication.factor=1", "success"],
  ]);
});

Deno.test("auditedBroker() records auto-created topics", async () => {
  const { broker, lines } = audited({});
  await broker.describeTopic("logs", { create: true });
  await broker.describeTopic("other");
  await broker.describeTopic("other", { create: true });
  assert.deepEqual(lines, [["create topic", "other", undefined, "success"]]);
});

Deno.test("auditedBroker() records rejected changes and unknown outcomes, but no passwords", async () => {
  const users = {
    put: () => Promise.resolve({}),
    alterAcls: () => Promise.reject(new ForbiddenError("cluster", "alice may not")),
  };
  const { broker, lines } = audited({
    deleteTopic: () => Promise.reject(new OutcomeUnknownError("no answer")),
    users: fake<Broker["users"]>(users),
  });
  await assert.rejects(broker.deleteTopic("logs"), OutcomeUnknownError);
  const right = { operation: "read", resource: "topic", name: "l", isPrefix: true } as const;
  await assert.rejects(broker.users.alterAcls("bob", { add: [right] }), ForbiddenError);
  await broker.users.put("bob", { password: "sesame" }, { mustBeNew: true });
  assert.deepEqual(lines, [
    ["delete topic", "logs", undefined, "unknown"],
    ["grant", "bob", "read topic l*", "failure"],
    ["add user", "bob", "password", "success"],
  ]);
});

Deno.test("auditedBroker() distinguishes granted from revoked ACLs within one request", async () => {
  const { broker, lines } = audited({
    users: fake<Broker["users"]>({ alterAcls: () => Promise.resolve({}) }),
  });
  const read = { operation: "read", resource: "topic", name: "a", isPrefix: false } as const;
  const write = { ...read, operation: "write" } as const;
  await broker.users.alterAcls("bob", { add: [], remove: [read] });
  await broker.users.alterAcls("bob", { add: [read], remove: [write] });
  assert.deepEqual(lines.map((line) => (line as string[]).join(" ")), [
    "revoke bob read topic a success",
    "grant bob read topic a success",
    "revoke bob write topic a success",
  ]);
});

Deno.test("auditedBroker() rate-limits the records of rejected changes", async () => {
  const { broker, lines } = audited({
    deleteTopic: (name) =>
      name === "own" ? DONE() : Promise.reject(new ForbiddenError("topic", "alice may not")),
  });
  for (let i = 0; i < 3 * FAILURES_MAX; i++) await assert.rejects(broker.deleteTopic("logs"));
  await broker.deleteTopic("own");
  assert.equal(lines.length, FAILURES_MAX + 2);
  assert.match(
    JSON.stringify(lines.slice(-2)),
    /suppressing the user's failures for a minute.*"own",null,"success"/,
  );
});

Deno.test("auditedBroker() truncates long strings in rejected requests", async () => {
  const { broker, lines } = audited({
    deleteTopic: (name) =>
      Promise.reject(new ForbiddenError("topic", `alice may not delete ${name}`)),
  });
  await assert.rejects(broker.deleteTopic("x".repeat(1_000_000)));
  assert.equal((lines[0] as string[])[1], `${"x".repeat(FAILURE_CHARS_MAX)}…`);
});

Deno.test("auditedBroker() records offset resets and group deletions, but no dry runs", async () => {
  const { broker, lines } = audited({ deleteGroup: DONE, resetGroup: () => Promise.resolve([]) });
  const target = { topic: "logs", partition: null, to: { offset: 5 } };
  await broker.resetGroup("billing", { ...target, isDryRun: true });
  await broker.resetGroup("billing", { ...target, isDryRun: false });
  await broker.deleteGroup("billing");
  assert.deepEqual(lines, [
    ["reset offsets", "billing", "topic=logs offset=5 isDryRun=false", "success"],
    ["delete group", "billing", undefined, "success"],
  ]);
});

Deno.test("AuditLog records one login per host and hour, and rate-limits failed logins", async () => {
  const lines: string[] = [];
  const clock = new SimClock();
  const log = new AuditLog({
    ...silentLogger,
    log: (_level, message, fields) => {
      lines.push(`${message} ${fields?.["resource"]}`);
    },
  }, clock);
  for (const remote of ["10.0.0.7:1", "10.0.0.7:2", "10.0.0.8:1"]) {
    log.recordLogin({ name: "bob" }, { remote });
  }
  assert.deepEqual(lines, ["log in bob", "log in bob"]);
  await clock.runFor(3_600_000);
  log.recordLogin({ name: "bob" }, { remote: "10.0.0.7:3" });
  assert.equal(lines.length, 3);
  for (let i = 0; i < 3 * FAILURES_MAX; i++) {
    log.recordFailedLogin(`guess${i}`, { remote: "10.0.0.9:1" });
  }
  assert.equal(lines.length, 3 + FAILURES_MAX + 1);
});
