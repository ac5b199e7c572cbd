import assert from "node:assert/strict";
import fc from "fast-check";
import { partitionId, type SubscribedTopic } from "./assignor.ts";
import { ConsumerGroup } from "./consumer_group.ts";
import {
  type ConsumerHeartbeat,
  type HeartbeatResult,
  JOIN_EPOCH,
  LEAVE_EPOCH,
  STATIC_LEAVE_EPOCH,
} from "./consumer_heartbeat.ts";
import { GroupError } from "./group_error.ts";

const SESSION_MS = 45_000;
const REBALANCE_MS = 10_000;
const idOf = (number: number) => `00000000-0000-5000-8000-${String(number).padStart(12, "0")}`;
const LOGS = idOf(1);

/** The client-side state of a member. */
interface Client {
  memberId: string;
  epoch: number;
  owned: string[];
}

/** A test harness with a group, its clients, and writes that the test completes. */
class Scene {
  readonly topics: Map<string, SubscribedTopic> = new Map();
  version = 0;
  nowMs = 0;
  chargedBytes = 0;
  group: ConsumerGroup;
  readonly clients: Map<string, Client> = new Map();
  /** Writes that aren't durable yet. */
  readonly saving: { record: string; done: (error: unknown) => void }[] = [];
  /** The last durable state. */
  durable: string | null = null;
  isSlow = false;
  /** Whether regular expressions are resolved. */
  isResolved = true;
  readonly reasons: string[] = [];
  #ids = 0;

  constructor(partitions = 4) {
    this.setTopic("logs", partitions, 1);
    this.group = new ConsumerGroup(this.#deps);
  }

  get #deps(): ConstructorParameters<typeof ConsumerGroup>[0] {
    const version = () => this.version;
    return {
      groupId: "g",
      newId: () => `id${++this.#ids}`,
      onResize: (bytes) => this.chargedBytes = bytes,
      onRebalance: (reason) => this.reasons.push(reason),
      topics: {
        get version() {
          return version();
        },
        find: (name) => this.topics.get(name),
        matching: (pattern) =>
          this.isResolved
            ? [...this.topics.keys()].filter((name) => name.startsWith(pattern))
            : null,
      },
      save: (record, done) => {
        this.saving.push({
          record: JSON.stringify(record),
          done: (error) => done(this.nowMs, error),
        });
        if (!this.isSlow) this.store();
      },
    };
  }

  setTopic(name: string, partitions: number, id: number): void {
    this.topics.set(name, { id: idOf(id), name, partitions });
    this.version++;
  }

  store(error: unknown = null): void {
    for (const { done, record } of this.saving.splice(0)) {
      if (error === null) this.durable = record;
      done(error);
    }
  }

  /** Fails over to a new coordinator, which loads the last durable state. */
  moveOn(): void {
    this.saving.length = 0;
    this.group.close(new GroupError("unavailable", "moved"));
    this.group = this.durable === null
      ? new ConsumerGroup(this.#deps)
      : ConsumerGroup.restore(this.#deps, JSON.parse(this.durable), this.nowMs);
  }

  /** Sends a heartbeat. Returns the response, an error's problem, or `null` while it is pending. */
  beat(who: string, fields: Partial<ConsumerHeartbeat> = {}): HeartbeatResult | string | null {
    const client = this.clients.get(who) ?? { memberId: who, epoch: JOIN_EPOCH, owned: [] };
    this.clients.set(who, client);
    const { epoch, memberId, owned } = client;
    const isJoining = epoch === JOIN_EPOCH;
    let response: HeartbeatResult | Error | null = null;
    const reply = (result: HeartbeatResult | Error) => {
      assert.equal(response, null, "there is one answer");
      response = result;
      if (result instanceof Error) return;
      client.epoch = result.epoch;
      if (result.partitions !== null) client.owned = [...result.partitions];
    };
    const request = {
      memberId,
      epoch,
      owned,
      instanceId: null,
      clientId: who,
      clientHost: "h",
      rebalanceTimeoutMs: isJoining ? REBALANCE_MS : null,
      topics: isJoining ? ["logs"] : null,
      pattern: null,
      assignor: null,
      ...fields,
    };
    try {
      this.group.heartbeat(request, reply, this.nowMs);
    } catch (error) {
      reply(error as GroupError);
    }
    const result = response as HeartbeatResult | Error | null;
    if (!(result instanceof Error)) return result;
    const { problem } = result as GroupError;
    if (problem === "fencedEpoch" || problem === "unknownMember") {
      Object.assign(client, { epoch: JOIN_EPOCH, owned: [] });
    }
    return problem;
  }

  /** All clients send heartbeats until nothing changes. */
  settle(): void {
    for (let round = 0; round < 6; round++) for (const who of this.clients.keys()) this.beat(who);
    assert.equal(this.group.state, this.clients.size === 0 ? "empty" : "stable");
  }

  shares(): Record<string, string> {
    return Object.fromEntries(
      [...this.clients].map(([who, { owned }]) => [
        who,
        owned.map((each) => each.split("/")[1]).sort().join(""),
      ]),
    );
  }

  /** Returns the error for an offset commit in a partition of `logs`, or "" if it is allowed. */
  commit(who: string, index: number, epoch = this.clients.get(who)!.epoch): string {
    const member = {
      memberId: this.clients.get(who)!.memberId,
      generation: epoch,
      instanceId: null,
    };
    try {
      this.group.validateCommit(member, this.nowMs);
      this.group.validateOwnership(member, partitionId(LOGS, index));
      return "";
    } catch (error) {
      return (error as GroupError).problem;
    }
  }
}

Deno.test("ConsumerGroup reassigns a partition only after its owner has revoked it", () => {
  const scene = new Scene();
  scene.beat("a");
  assert.deepEqual(scene.shares(), { a: "0123" });
  scene.beat("b");
  assert.deepEqual(scene.shares(), { a: "0123", b: "" }, "b waits");
  const { epoch } = scene.clients.get("a")!;
  scene.beat("a");
  assert.deepEqual(scene.shares(), { a: "01", b: "" });
  assert.equal(
    scene.clients.get("a")!.epoch,
    epoch,
    "the member stays in the old epoch until it confirms the revocation",
  );
  scene.beat("b");
  assert.deepEqual(scene.shares(), { a: "01", b: "" });
  assert.equal(scene.commit("a", 3), "", "it may commit what it gives up");
  scene.beat("a");
  assert.equal(scene.commit("a", 3, epoch), "staleEpoch");
  scene.beat("b");
  assert.deepEqual(scene.shares(), { a: "01", b: "23" });
  assert.equal(scene.commit("a", 3), "", "the current epoch covers all partitions");
  assert.equal(scene.commit("a", 3, epoch), "staleEpoch");
  assert.equal(scene.commit("a", 1, epoch), "", "it has owned this all the time");
  assert.equal(scene.commit("b", 3), "");
  assert.equal(scene.beat("a", { epoch: LEAVE_EPOCH }) !== null, true);
  scene.clients.delete("a");
  scene.settle();
  assert.deepEqual(scene.shares(), { b: "0123" });
});

Deno.test("ConsumerGroup rejects a delayed commit for a partition that was revoked and returned", () => {
  const scene = new Scene();
  scene.beat("a");
  scene.beat("b");
  scene.beat("a");
  assert.deepEqual(scene.shares(), { a: "01", b: "" });
  const { epoch } = scene.clients.get("a")!;
  // b leaves before a has confirmed the revocation, so the partitions never have another owner.
  scene.beat("b", { epoch: LEAVE_EPOCH });
  scene.clients.delete("b");
  scene.settle();
  assert.deepEqual(scene.shares(), { a: "0123" });
  assert.equal(scene.commit("a", 3, epoch), "staleEpoch");
  assert.equal(scene.commit("a", 1, epoch), "", "it has owned this all the time");
  assert.equal(scene.commit("a", 3), "");
});

Deno.test("ConsumerGroup doesn't take a delayed heartbeat for a revocation", () => {
  const scene = new Scene();
  for (const who of ["a", "b", "a", "a", "b"]) scene.beat(who);
  assert.deepEqual(scene.shares(), { a: "01", b: "23" });
  const { epoch } = scene.clients.get("b")!;
  scene.beat("a", { epoch: LEAVE_EPOCH });
  scene.beat("b", { owned: [] }); // sent before b received its partitions
  assert.equal(scene.commit("b", 2, epoch), "");
});

/** Returns a group in which a was told to revoke partitions 2 and 3, and b has left meanwhile. */
function revokingScene(): Scene {
  const scene = new Scene();
  for (const who of ["a", "b", "a"]) scene.beat(who);
  scene.beat("b", { epoch: LEAVE_EPOCH });
  scene.clients.delete("b");
  return scene;
}

Deno.test("ConsumerGroup doesn't withdraw a revocation", () => {
  const scene = revokingScene();
  scene.beat("a", { owned: null });
  assert.deepEqual(scene.shares(), { a: "01" });
  scene.beat("a");
  assert.deepEqual(scene.shares(), { a: "0123" }, "it receives them after its confirmation");
});

Deno.test("ConsumerGroup revokes all partitions of a member that was behind at a failover", () => {
  const scene = revokingScene();
  scene.moveOn();
  scene.beat("a", { owned: [0, 1, 2, 3].map((index) => partitionId(LOGS, index)) });
  assert.deepEqual(scene.shares(), { a: "" });
  scene.beat("a");
  assert.deepEqual(scene.shares(), { a: "0123" });
});

Deno.test("ConsumerGroup doesn't disturb a stable group at a failover", () => {
  const scene = new Scene(2);
  for (const who of ["a", "b", "c", "d"]) scene.beat(who);
  scene.settle();
  const before = structuredClone(scene.clients);
  scene.moveOn();
  for (const who of before.keys()) {
    assert.notEqual(typeof scene.beat(who, { connection: Symbol() }), "string");
    assert.deepEqual(scene.clients, before);
  }
});

Deno.test("ConsumerGroup repeats a lost assignment before it revokes it", () => {
  const scene = new Scene();
  for (const who of ["a", "b", "a", "a", "b"]) scene.beat(who);
  scene.beat("b", { epoch: LEAVE_EPOCH });
  scene.clients.delete("b");
  const before = { ...scene.clients.get("a")! };
  scene.beat("a");
  scene.clients.set("a", before);
  scene.beat("c");
  scene.beat("a");
  scene.beat("c");
  assert.deepEqual(scene.shares(), { a: "0123", c: "" }, "the retry may be a delayed heartbeat");
  scene.settle();
  assert.deepEqual(scene.shares(), { a: "01", c: "23" });
});

Deno.test("ConsumerGroup repeats the assignment in its response to a full heartbeat", () => {
  const scene = new Scene(1);
  scene.beat("a");
  const partitionsIn = (response: unknown) => (response as HeartbeatResult).partitions;
  assert.equal(partitionsIn(scene.beat("a")), null);
  const full = scene.beat("a", { rebalanceTimeoutMs: REBALANCE_MS, topics: ["logs"] });
  assert.deepEqual(partitionsIn(full), [partitionId(LOGS, 0)]);
});

Deno.test("ConsumerGroup accepts a confirmation only on the connection of the last heartbeat", () => {
  const scene = new Scene();
  const old = { connection: Symbol() };
  const current = { connection: Symbol() };
  scene.beat("a", current);
  scene.beat("b");
  assert.equal(scene.beat("a", { ...old, owned: [] }), "possiblyDelayed");
  scene.beat("b");
  assert.deepEqual(scene.shares(), { a: "0123", b: "" });
  assert.equal(scene.beat("a", current), "possiblyDelayed");
  scene.beat("a", current);
  scene.beat("a", current);
  scene.beat("b");
  assert.deepEqual(scene.shares(), { a: "01", b: "23" });
});

Deno.test("ConsumerGroup reconciles a member that opens a connection for each heartbeat", () => {
  const scene = new Scene();
  const opened = () => ({ connection: Symbol(), negotiatedMs: ++scene.nowMs });
  const early = opened();
  for (const who of ["a", "b", "a"]) scene.beat(who, opened());
  assert.equal(scene.beat("a", early), "possiblyDelayed");
  for (const who of ["a", "b"]) scene.beat(who, opened());
  assert.deepEqual(scene.shares(), { a: "01", b: "23" });
});

Deno.test("ConsumerGroup doesn't make a member list its partitions after a quiet reconnect", () => {
  const scene = new Scene();
  for (const who of ["a", "b"]) scene.beat(who);
  const quiet = { connection: Symbol(), owned: null };
  const { heartbeatMs, partitions } = scene.beat("a", quiet) as HeartbeatResult;
  assert.deepEqual({ heartbeatMs, partitions }, { heartbeatMs: 500, partitions: null });
  scene.beat("a", quiet);
  scene.beat("b");
  assert.deepEqual(scene.shares(), { a: "01", b: "" });
});

Deno.test("ConsumerGroup keeps a stable member whose heartbeat was delayed across a failover", () => {
  const scene = new Scene(1);
  scene.beat("a");
  const { epoch } = scene.clients.get("a")!;
  scene.setTopic("mail", 1, 2);
  scene.beat("b", { topics: ["mail"] });
  scene.settle();
  scene.moveOn();
  assert.equal(
    scene.beat("a", { epoch, connection: Symbol() }),
    "possiblyDelayed",
  );
  const current = { connection: Symbol() };
  for (let waitedMs = 0; waitedMs <= 2 * SESSION_MS; waitedMs += REBALANCE_MS) {
    for (const who of ["a", "b"]) assert.notEqual(scene.beat(who, current), "unknownMember");
    scene.nowMs += REBALANCE_MS;
    scene.group.tick(scene.nowMs);
  }
});

Deno.test("ConsumerGroup doesn't take a static member's delayed join for a revocation", () => {
  const scene = new Scene();
  const join = { instanceId: "i", epoch: JOIN_EPOCH, owned: [], topics: ["logs"] };
  scene.beat("a", { ...join, connection: Symbol() });
  scene.beat("b");
  const late = {
    ...join,
    rebalanceTimeoutMs: REBALANCE_MS,
    connection: Symbol(),
  };
  assert.equal(scene.beat("a", late), "possiblyDelayed");
  scene.beat("b");
  assert.deepEqual(scene.shares(), { a: "0123", b: "" });
});

Deno.test("ConsumerGroup gives each of two consecutive revocations the whole rebalance timeout", () => {
  const scene = new Scene();
  for (const who of ["a", "b", "a", "c", "d"]) scene.beat(who);
  const { owned } = scene.clients.get("a")!;
  scene.beat("a", { owned: null });
  assert.deepEqual(scene.shares().a, "0");
  const wait = () => {
    scene.nowMs += REBALANCE_MS - 1;
    scene.group.tick(scene.nowMs);
  };
  wait();
  scene.beat("a", { owned });
  wait();
  assert.notEqual(scene.beat("a", { owned }), "unknownMember");
  wait();
  assert.equal(scene.beat("a"), "unknownMember", "a repeated list is no progress");
});

Deno.test("ConsumerGroup removes a member whose heartbeats never share a connection", () => {
  const scene = new Scene();
  for (const who of ["a", "b"]) scene.beat(who);
  for (let waitedMs = 0; waitedMs < SESSION_MS + REBALANCE_MS; waitedMs += 1000) {
    assert.equal(scene.beat("a", { connection: Symbol() }), "possiblyDelayed");
    scene.beat("b");
    scene.nowMs += 1000;
    scene.group.tick(scene.nowMs);
  }
  scene.beat("b");
  assert.deepEqual(scene.shares().b, "0123");
});

Deno.test("ConsumerGroup removes members that miss heartbeats or don't revoke partitions", () => {
  const scene = new Scene();
  scene.beat("a");
  scene.beat("b");
  scene.beat("a");
  scene.nowMs += REBALANCE_MS;
  scene.group.tick(scene.nowMs);
  assert.equal(scene.commit("a", 0), "unknownMember", "a has never let go");
  scene.beat("b");
  assert.deepEqual(scene.shares().b, "0123");
  scene.nowMs += SESSION_MS - 1;
  scene.group.tick(scene.nowMs);
  assert.equal(scene.group.state, "stable");
  scene.nowMs += 1;
  scene.group.tick(scene.nowMs);
  assert.equal(scene.group.state, "empty");
  assert.equal(scene.beat("b"), "unknownMember");
});

Deno.test("ConsumerGroup retains the assignment of a static member that restarts", () => {
  const scene = new Scene();
  const first = { instanceId: "i" };
  scene.beat("a", first);
  scene.beat("b");
  scene.settle();
  const before = scene.shares();
  assert.equal(scene.beat("c", first), "unreleasedInstance");
  scene.beat("a", { epoch: STATIC_LEAVE_EPOCH, ...first });
  scene.beat("b");
  scene.beat("c", first);
  assert.deepEqual(scene.shares(), { ...before, c: before.a });
  assert.equal(scene.beat("a", { epoch: 2 }), "unknownMember");
});

Deno.test("ConsumerGroup assigns new partitions, new topics and re-created topics", () => {
  const scene = new Scene();
  scene.beat("a", { topics: ["logs", "later"], pattern: "ord" });
  scene.setTopic("logs", 6, 1);
  scene.beat("a");
  assert.deepEqual(scene.shares().a, "012345");
  assert.deepEqual(scene.reasons, ["joined", "topicsChanged"]);
  scene.setTopic("later", 1, 2);
  scene.setTopic("orders", 1, 3);
  scene.setTopic("other", 1, 4);
  scene.beat("a");
  assert.deepEqual(scene.shares().a, "00012345");
  scene.setTopic("logs", 2, 5);
  scene.beat("a");
  scene.beat("a");
  assert.deepEqual(scene.clients.get("a")!.owned.map((id) => id.slice(-3)).sort(), [
    "2/0",
    "3/0",
    "5/0",
    "5/1",
  ]);
});

Deno.test("ConsumerGroup sends an assignment only after it is durable", () => {
  const scene = new Scene();
  scene.isSlow = true;
  assert.equal(scene.beat("a"), null);
  scene.store(new Error("disk full"));
  assert.deepEqual(scene.shares(), { a: "" });
  assert.equal(scene.beat("a"), null);
  scene.store();
  assert.deepEqual(scene.shares(), { a: "0123" });
});

Deno.test("ConsumerGroup resends a lost response, and fences older epochs", () => {
  const scene = new Scene();
  scene.beat("a");
  scene.beat("b");
  scene.beat("a");
  const lost = { ...scene.clients.get("a")! };
  scene.beat("a");
  assert.ok(scene.clients.get("a")!.epoch > lost.epoch);
  scene.clients.set("a", lost);
  scene.settle();
  assert.deepEqual(scene.shares(), { a: "01", b: "23" });
  assert.equal(
    scene.beat("a", { epoch: 1, owned: null }),
    "fencedEpoch",
    "the request omits the owned partitions",
  );
});

Deno.test("ConsumerGroup recomputes the assignment less often during a burst of joins", () => {
  const scene = new Scene(150);
  const names = Array.from({ length: 150 }, (_, i) => `m${i}`);
  const epochs = new Set<number>();
  for (const who of names) {
    scene.beat(who);
    epochs.add(scene.group.generation);
  }
  assert.ok(epochs.size < 110, `${epochs.size} epochs`);
  assert.equal(scene.group.state, "reconciling");
  scene.nowMs += 1000;
  scene.settle();
  assert.ok(Object.values(scene.shares()).every((share) => share !== ""));
});

Deno.test("ConsumerGroup retains assignments until regular expressions are resolved", () => {
  const scene = new Scene();
  const byPattern = { topics: [], pattern: "lo" };
  scene.beat("a", byPattern);
  scene.beat("b", byPattern);
  scene.settle();
  const before = scene.shares();
  scene.isResolved = false;
  scene.moveOn();
  scene.group.leave({ memberId: "b", instanceId: null }, scene.nowMs);
  scene.beat("a");
  assert.equal(scene.shares().a, before.a);
  scene.isResolved = true;
  scene.clients.delete("b");
  scene.settle();
  assert.equal(scene.shares().a, "0123");
});

Deno.test("ConsumerGroup matches a regular expression only against authorized topics", () => {
  const scene = new Scene();
  scene.setTopic("orders", 1, 2);
  scene.setTopic("orders-secret", 1, 3);
  const isVisible = (name: string) => name !== "orders-secret";
  const byPattern = { topics: [], pattern: "ord" };
  scene.beat("a", { ...byPattern, isVisible });
  const ownedBy = (who: string) =>
    scene.clients.get(who)!.owned.map((id) => id.slice(-3)).sort().join();
  assert.equal(ownedBy("a"), "2/0");
  scene.beat("b", byPattern);
  scene.beat("b");
  assert.equal(ownedBy("b"), "3/0", "somebody else may see it");
  // The member's ACLs have changed.
  scene.beat("a", { isVisible: () => true });
  scene.group.leave({ memberId: "b", instanceId: null }, scene.nowMs);
  scene.beat("a", { isVisible: () => true });
  assert.equal(ownedBy("a"), "2/0,3/0");
  scene.beat("a", { isVisible });
  scene.beat("a", { isVisible });
  assert.equal(ownedBy("a"), "2/0");
});

Deno.test("ConsumerGroup matches no new topics for a restored member until its next heartbeat", () => {
  const scene = new Scene();
  scene.setTopic("orders", 1, 2);
  const isVisible = (name: string) => name !== "orders-secret";
  scene.beat("a", { topics: [], pattern: "ord", isVisible });
  scene.beat("b", { topics: ["logs"] });
  scene.settle();
  scene.moveOn();
  scene.setTopic("orders-secret", 1, 3);
  const targetOfA = () =>
    scene.group.describe((id) => id.slice(-3)).members.find(({ id }) => id === "a")!.target;
  scene.beat("b");
  assert.deepEqual(targetOfA(), [["2", [0]]]);
  scene.beat("a", { isVisible });
  assert.deepEqual(targetOfA(), [["2", [0]]]);
});

Deno.test("ConsumerGroup rejects invalid heartbeats", () => {
  const scene = new Scene();
  for (
    const fields of [{ owned: null }, { topics: null }, { epoch: -3 }, { rebalanceTimeoutMs: null }]
  ) {
    assert.equal(scene.beat("a", fields), "invalidRequest", JSON.stringify(fields));
  }
  assert.equal(scene.beat("a", { assignor: "mine" }), "unsupportedAssignor");
  assert.equal(scene.group.isNew, true);
});

Deno.test("ConsumerGroup never has two owners for a partition under random operations", async () => {
  const event = fc.oneof(
    { weight: 8, arbitrary: fc.record({ kind: fc.constant("beat" as const), who: fc.nat(3) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("lost" as const), who: fc.nat(3) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("leave" as const), who: fc.nat(3) }) },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant("move" as const), who: fc.constant(0) }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("topic" as const), who: fc.nat(5) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("slow" as const), who: fc.nat(1) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("store" as const), who: fc.nat(3) }) },
  );
  const property = fc.property(fc.array(event, { maxLength: 60 }), (events) => {
    const scene = new Scene();
    const check = () => {
      const owned = [...scene.clients.values()].flatMap(({ owned }) => owned);
      assert.equal(new Set(owned).size, owned.length, JSON.stringify([...scene.clients]));
    };
    for (const { kind, who: number } of events) {
      const who = `m${number}`;
      if (kind === "beat") scene.beat(who);
      else if (kind === "lost") {
        const before = {
          ...scene.clients.get(who) ?? { memberId: who, epoch: JOIN_EPOCH, owned: [] },
        };
        scene.beat(who);
        scene.clients.set(who, before);
      } else if (kind === "leave") {
        if (scene.clients.get(who)?.epoch) scene.beat(who, { epoch: LEAVE_EPOCH });
        scene.clients.delete(who);
      } else if (kind === "move") scene.moveOn();
      else if (kind === "topic") scene.setTopic("logs", 2 + number, 1);
      else if (kind === "slow") scene.isSlow = number === 1;
      else scene.store(number === 0 ? new Error("no majority") : null);
      check();
    }
    scene.isSlow = false;
    scene.store();
    scene.nowMs += SESSION_MS - 1;
    // Clients that left without a response are still members.
    for (let round = 0; round < 4; round++) for (const who of scene.clients.keys()) scene.beat(who);
    scene.nowMs += 2;
    scene.group.tick(scene.nowMs);
    for (let round = 0; round < 4; round++) {
      for (const who of scene.clients.keys()) {
        scene.beat(who);
        check();
      }
    }
    if (scene.clients.size === 0) return;
    scene.settle();
    const owned = [...scene.clients.values()].flatMap(({ owned }) => owned);
    assert.equal(owned.length, scene.topics.get("logs")!.partitions);
  });
  await fc.assert(property, { numRuns: 1000 });
});

Deno.test("ConsumerGroup rejects subscriptions above the record size limit, also on an update", () => {
  const scene = new Scene();
  const topics = Array.from({ length: 1200 }, (_, i) => `${i}`.padStart(1000, "x"));
  assert.equal(scene.beat("a", { topics }), "full");
  scene.beat("a");
  scene.beat("b");
  scene.settle();
  const { durable } = scene;
  assert.equal(scene.beat("a", { topics }), "full");
  assert.equal(scene.durable, durable, "nothing has changed");
  const half = topics.slice(0, 700);
  assert.notEqual(scene.beat("a", { topics: half }), "full");
  assert.notEqual(scene.beat("a", { topics: half.slice(1) }), "full", "it replaces the last one");
  assert.equal(scene.beat("b", { topics: half }), "full");
  assert.notEqual(scene.beat("b"), "full", "it stays in the group");
});

const MANY_TOPICS = Array.from({ length: 1000 }, (_, i) => `${i}`.padStart(40, "0"));

/** Adds members with equal subscriptions until one is rejected. Returns the group's size. */
function fill(scene: Scene): number {
  for (let count = scene.group.memberCount; count < 1000; count++) {
    const topics = count % 2 === 0 ? [...MANY_TOPICS] : MANY_TOPICS.toReversed();
    if (scene.beat(`m${count}`, { topics }) === "full") break;
  }
  return scene.group.memberCount;
}

Deno.test("ConsumerGroup stores equal subscriptions once, and restores them after a failover", () => {
  const scene = new Scene();
  assert.equal(fill(scene), 292, "the description must fit in one RPC");
  assert.ok(scene.durable!.length < 100_000);
  assert.ok(scene.chargedBytes < 3_500_000);
  scene.beat("m0", { epoch: LEAVE_EPOCH });
  scene.beat("m1", { topics: ["logs"], pattern: "l" });
  scene.moveOn();
  const [changed, ...others] = scene.group.describe(() => null).members;
  assert.deepEqual([changed!.topics, changed!.pattern], [["logs"], "l"]);
  assert.deepEqual([...new Set(others.map(({ topics }) => topics))], [MANY_TOPICS]);
});

Deno.test("ConsumerGroup stores equal subscriptions once", () => {
  const scene = new Scene();
  assert.equal(fill(scene), 292);
  assert.ok(scene.durable!.length < 100_000);
});
