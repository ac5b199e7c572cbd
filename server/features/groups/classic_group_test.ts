import assert from "node:assert/strict";
import {
  ClassicGroup,
  type Joined,
  type JoinRequest,
  METADATA_BYTES_MAX,
  type Synced,
} from "./classic_group.ts";
import type { ClassicState, SavedClassic } from "./described_group.ts";
import { GROUP_BYTES_MAX } from "./group.ts";
import { GroupError } from "./group_error.ts";

const SESSION_MS = 10_000;
const REBALANCE_MS = 60_000;
const bytesOf = (text: string) => new TextEncoder().encode(text);
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/** A test harness that records a group's responses and persisted states. */
class Scene {
  readonly saved: { record: string; done: (error: unknown) => void }[] = [];
  /** Responses by member name: an error's problem, or the result. */
  readonly responses: Map<string, string | Joined | Synced> = new Map();
  nowMs = 0;
  group: ClassicGroup;
  readonly reasons: string[] = [];
  #ids = 0;

  constructor({ initialDelayMs = 0 } = {}) {
    this.group = new ClassicGroup(this.#deps(initialDelayMs));
  }

  #deps(initialDelayMs: number): ConstructorParameters<typeof ClassicGroup>[0] {
    return {
      groupId: "g",
      initialDelayMs: () => initialDelayMs,
      newId: () => `${++this.#ids}`,
      onResize: () => {},
      onRebalance: (reason) => this.reasons.push(reason),
      save: (record, done) => {
        this.saved.push({
          record: JSON.stringify(record),
          done: (error) => done(this.nowMs, error),
        });
      },
    };
  }

  get state(): ClassicState {
    return this.group.state;
  }

  /** Fails over to a new coordinator, which loads the last durable state. */
  moveTo(saved: SavedClassic): void {
    this.group.close(new GroupError("unavailable", "moved"));
    this.group = ClassicGroup.restore(this.#deps(0), saved, this.nowMs);
  }

  /** Advances the clock, and runs the group's timers. */
  pass(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.group.deadlineMs <= endMs) {
      this.nowMs = Math.max(this.nowMs, this.group.deadlineMs);
      this.group.tick(this.nowMs);
    }
    this.nowMs = endMs;
  }

  #dispatch<T extends Joined | Synced>(
    who: string,
    handle: (reply: (result: T | Error) => void) => void,
  ): void {
    this.responses.delete(who);
    const reply = (result: T | Error) => {
      assert.ok(!this.responses.has(who), `${who} gets one answer`);
      this.responses.set(who, result instanceof Error ? (result as GroupError).problem : result);
    };
    try {
      handle(reply);
    } catch (error) {
      assert.ok(error instanceof GroupError, `${error}`);
      reply(error);
    }
  }

  join(who: string, options: Partial<JoinRequest> = {}): void {
    const request = {
      memberId: "",
      instanceId: null,
      clientId: who,
      clientHost: "test",
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: bytesOf(who) }],
      supportsMemberIdRequired: false,
      canSkipAssignment: false,
      ...options,
    };
    this.#dispatch<Joined>(who, (reply) => this.group.join(request, reply, this.nowMs));
  }

  sync(who: string, { memberId, generation, members }: Joined, instanceId: string | null = null) {
    const assignments = members.map((member) => ({
      memberId: member.memberId,
      assignment: bytesOf(`${member.memberId} in ${generation}`),
    }));
    const request = { memberId, generation, instanceId, protocol: null, protocolType: null };
    this.#dispatch<Synced>(
      who,
      (reply) => this.group.sync({ ...request, assignments }, reply, this.nowMs),
    );
  }

  joined(who: string): Joined {
    const response = this.responses.get(who);
    assert.ok(typeof response === "object" && "memberId" in response, `${who}: ${response}`);
    return response;
  }

  assigned(who: string): string {
    const response = this.responses.get(who);
    assert.ok(typeof response === "object" && "assignment" in response, `${who}: ${response}`);
    return textOf(response.assignment);
  }

  /** Completes the pending writes. Returns the last record. */
  store(error: unknown = null): SavedClassic {
    const all = this.saved.splice(0);
    for (const { done } of all) done(error);
    return JSON.parse(all.at(-1)!.record);
  }

  /** Returns the error for a member's offset commit, or "" if it is allowed. */
  commit({ generation, memberId }: { generation: number; memberId: string }): string {
    try {
      this.group.validateCommit({ generation, memberId, instanceId: null }, this.nowMs);
      return "";
    } catch (error) {
      return (error as GroupError).problem;
    }
  }

  heartbeat({ generation, memberId }: Joined): string {
    try {
      this.group.heartbeat({ generation, memberId, instanceId: null }, this.nowMs);
      return "";
    } catch (error) {
      return (error as GroupError).problem;
    }
  }
}

/** Returns a stable group with the members a and b. */
function stableScene(): { scene: Scene; a: Joined; b: Joined; saved: SavedClassic } {
  const scene = new Scene();
  scene.join("a");
  const { memberId } = scene.joined("a");
  scene.join("b");
  scene.join("a", { memberId });
  const a = scene.joined("a");
  const b = scene.joined("b");
  scene.sync("b", b);
  scene.sync("a", a);
  const saved = scene.store();
  assert.equal(scene.state, "stable");
  return { scene, a, b, saved };
}

Deno.test("ClassicGroup sends assignments only after they are persisted", () => {
  const scene = new Scene();
  scene.join("a");
  const alone = scene.joined("a");
  assert.deepEqual([alone.generation, alone.leader], [1, alone.memberId]);
  scene.sync("a", alone);
  assert.equal(scene.responses.has("a"), false);
  scene.store();
  assert.equal(scene.assigned("a"), "a-1 in 1");

  scene.join("b");
  assert.equal(scene.heartbeat(alone), "rebalancing");
  assert.equal(scene.responses.has("b"), false, "it waits for a");
  scene.join("a", { memberId: alone.memberId });
  const a = scene.joined("a");
  const b = scene.joined("b");
  assert.deepEqual(a.members.map(({ metadata }) => textOf(metadata)), ["a", "b"]);
  assert.deepEqual([b.generation, b.leader, b.members], [2, a.memberId, []]);
  assert.equal(scene.commit(a), "rebalancing");
  scene.sync("b", b);
  scene.sync("a", a);
  scene.store();
  assert.deepEqual([scene.assigned("a"), scene.assigned("b")], ["a-1 in 2", "b-2 in 2"]);
  assert.equal(scene.commit(a), "");
  assert.equal(scene.commit(alone), "illegalGeneration");
  assert.equal(scene.commit({ generation: -1, memberId: "" }), "unknownMember");
});

Deno.test("ClassicGroup rebalances if the assignments can't be persisted", () => {
  const scene = new Scene();
  scene.join("a");
  scene.sync("a", scene.joined("a"));
  scene.store(new Error("disk full"));
  assert.deepEqual([scene.responses.get("a"), scene.state], ["unavailable", "joining"]);
});

Deno.test("ClassicGroup delays the first rebalance to wait for more members", () => {
  const scene = new Scene({ initialDelayMs: 3000 });
  scene.join("a");
  scene.pass(2000);
  scene.join("b");
  scene.pass(2000);
  assert.equal(scene.responses.size, 0, "another one has come, so it waits once more");
  scene.pass(2000);
  assert.equal(scene.joined("a").members.length, 2);
  assert.equal(scene.joined("b").generation, 1);
});

Deno.test("ClassicGroup limits the initial delay to the rebalance timeout", () => {
  const scene = new Scene({ initialDelayMs: 3000 });
  for (let i = 0; i < 5; i++) {
    scene.join(`${i}`, { rebalanceTimeoutMs: 7000 });
    scene.pass(1500);
  }
  assert.equal(scene.joined("0").members.length, 5);
});

Deno.test("ClassicGroup removes a member that fails in any state", async (t) => {
  await t.step("stable: after its session timeout", () => {
    const { scene, a, b } = stableScene();
    scene.pass(SESSION_MS - 1);
    assert.equal(scene.heartbeat(a), "");
    scene.pass(1);
    assert.equal(scene.heartbeat(a), "rebalancing");
    scene.join("a", { memberId: a.memberId });
    assert.deepEqual(scene.joined("a").members.length, 1);
    assert.equal(scene.commit(b), "unknownMember");
    assert.deepEqual(scene.reasons, ["joined", "joined", "sessionTimeout"]);
  });
  await t.step("joining: the others wait until its session expires", () => {
    const { scene, a } = stableScene();
    scene.join("c");
    scene.join("a", { memberId: a.memberId });
    scene.pass(SESSION_MS);
    assert.deepEqual(scene.joined("a").members.length, 2);
  });
  await t.step("joining: a member that only sends heartbeats is removed at the timeout", () => {
    const { scene, a, b } = stableScene();
    scene.join("a", { memberId: a.memberId });
    for (let ms = 0; ms < REBALANCE_MS; ms += SESSION_MS / 2) {
      assert.equal(scene.responses.has("a"), false);
      assert.equal(scene.heartbeat(b), "rebalancing");
      scene.pass(SESSION_MS / 2);
    }
    assert.equal(scene.joined("a").members.length, 1);
  });
  await t.step("syncing: the leader", () => {
    const { scene, a, b } = stableScene();
    scene.join("a", { memberId: a.memberId });
    scene.join("b", { memberId: b.memberId });
    scene.sync("b", scene.joined("b"));
    scene.pass(SESSION_MS);
    assert.equal(scene.responses.get("b"), "rebalancing");
    scene.join("b", { memberId: b.memberId });
    assert.deepEqual(scene.joined("b").leader, b.memberId);
  });
  await t.step("all members: the group becomes empty, and any client may commit offsets", () => {
    const { scene, a } = stableScene();
    scene.pass(SESSION_MS);
    assert.equal(scene.state, "empty");
    assert.deepEqual(scene.store().members, []);
    assert.equal(scene.commit({ generation: -1, memberId: "" }), "");
    assert.equal(scene.commit(a), "unknownMember");
  });
});

Deno.test("ClassicGroup doesn't expire members with a pending request", () => {
  const scene = new Scene();
  scene.join("a", { rebalanceTimeoutMs: 10 * SESSION_MS });
  const a = scene.joined("a");
  scene.sync("a", a);
  scene.store();
  scene.join("b");
  for (let i = 0; i < 9; i++) {
    scene.pass(SESSION_MS / 2);
    assert.equal(scene.heartbeat(a), "rebalancing");
    scene.pass(SESSION_MS / 2);
    assert.equal(scene.heartbeat(a), "rebalancing");
  }
  scene.join("a", { memberId: a.memberId });
  assert.equal(scene.joined("a").members.length, 2);
});

Deno.test("ClassicGroup resumes from its persisted state after a coordinator failover", async (t) => {
  await t.step("stable: members continue without a rebalance", () => {
    const { scene, a, b, saved } = stableScene();
    scene.moveTo(saved);
    assert.deepEqual([scene.heartbeat(a), scene.commit(b)], ["", ""]);
    scene.sync("b", b);
    assert.equal(scene.assigned("b"), `${b.memberId} in ${b.generation}`);
  });
  await t.step("joining: waiting members retry on the new coordinator", () => {
    const { scene, a, b, saved } = stableScene();
    scene.join("c");
    scene.moveTo(saved);
    assert.equal(scene.responses.get("c"), "unavailable");
    assert.deepEqual([scene.heartbeat(a), scene.commit(b)], ["", ""]);
  });
  await t.step("syncing: a generation without persisted assignments is discarded", () => {
    const { scene, a, b, saved } = stableScene();
    scene.join("a", { memberId: a.memberId });
    scene.join("b", { memberId: b.memberId });
    const lost = scene.joined("a");
    scene.moveTo(saved);
    assert.equal(scene.commit(lost), "illegalGeneration");
    assert.equal(scene.commit(a), "");
  });
  await t.step("persisted, but no response was sent: members retry", () => {
    const { scene, a, b } = stableScene();
    scene.join("a", { memberId: a.memberId });
    scene.join("b", { memberId: b.memberId });
    const next = scene.joined("a");
    scene.sync("a", next);
    const record = JSON.parse(scene.saved[0]!.record);
    scene.moveTo(record);
    assert.equal(scene.commit(b), "illegalGeneration", "an old generation commits late");
    scene.sync("a", next);
    assert.equal(scene.assigned("a"), `${a.memberId} in ${next.generation}`);
    // The old coordinator's write completes, but no request is waiting for it.
    scene.store();
    assert.equal(scene.state, "stable");
  });
});

Deno.test("ClassicGroup issues an id to a new member, and waits for it to rejoin", () => {
  const scene = new Scene();
  const idOf = (clientId: string) => {
    try {
      scene.group.join(
        {
          memberId: "",
          instanceId: null,
          clientId,
          clientHost: "",
          protocolType: "consumer",
          sessionTimeoutMs: SESSION_MS,
          rebalanceTimeoutMs: REBALANCE_MS,
          supportsMemberIdRequired: true,
          canSkipAssignment: false,
          protocols: [{ name: "range", metadata: bytesOf("") }],
        },
        () => assert.fail("it isn't a member yet"),
        scene.nowMs,
      );
    } catch (error) {
      assert.equal((error as GroupError).problem, "memberIdRequired");
      return (error as GroupError).memberId;
    }
    return assert.fail("it must join again");
  };
  const a = idOf("a");
  const b = idOf("b");
  scene.join("a", { memberId: a });
  assert.equal(scene.joined("a").members.length, 1, "the first rebalance waits only for its delay");
  scene.join("b", { memberId: b });
  scene.join("a", { memberId: a });
  assert.deepEqual([scene.joined("a").memberId, scene.joined("a").members.length], [a, 2]);
  scene.join("c", { memberId: "unknown" });
  assert.equal(scene.responses.get("c"), "unknownMember");
  idOf("gone");
  scene.join("a", { memberId: a, protocols: [{ name: "range", metadata: bytesOf("new") }] });
  scene.join("b", { memberId: b });
  assert.equal(scene.responses.has("a"), false);
  scene.pass(SESSION_MS);
  assert.equal(scene.joined("a").members.length, 2);
});

Deno.test("ClassicGroup lets a static member restart without a rebalance", () => {
  const scene = new Scene();
  scene.join("s", { instanceId: "one" });
  const first = scene.joined("s");
  scene.sync("s", first, "one");
  scene.store();
  scene.join("s", { instanceId: "one", canSkipAssignment: true });
  assert.equal(scene.responses.has("s"), false, "its new id must be saved");
  const saved = scene.store();
  const second = scene.joined("s");
  assert.notEqual(second.memberId, first.memberId);
  assert.deepEqual(
    [second.generation, second.skipAssignment, second.leader],
    [first.generation, true, second.memberId],
  );
  assert.deepEqual(saved.members.map(({ id, instanceId }) => [id, instanceId]), [
    [second.memberId, "one"],
  ]);
  scene.sync("s", second, "one");
  assert.equal(scene.assigned("s"), `${first.memberId} in 1`);
  scene.sync("old", first, "one");
  assert.equal(scene.responses.get("old"), "fencedInstance");

  // The response to an older client names another leader, so it computes no assignment.
  scene.join("s", { instanceId: "one" });
  scene.store();
  assert.equal(scene.joined("s").leader, second.memberId);
  scene.group.leave({ memberId: "", instanceId: "one" }, scene.nowMs);
  assert.equal(scene.state, "empty");
});

Deno.test("ClassicGroup selects the most preferred protocol among those that all members support", () => {
  const scene = new Scene({ initialDelayMs: 1 });
  const protocols = (...names: string[]) => ({
    protocols: names.map((name) => ({ name, metadata: bytesOf(name) })),
  });
  scene.join("a", protocols("sticky", "range", "robin"));
  scene.join("b", protocols("robin", "range"));
  scene.join("c", protocols("robin", "range", "sticky"));
  scene.join("d", protocols("other"));
  assert.equal(scene.responses.get("d"), "inconsistentProtocol");
  scene.join("d", { protocolType: "connect" });
  assert.equal(scene.responses.get("d"), "inconsistentProtocol");
  scene.pass(2);
  assert.equal(scene.joined("a").protocol, "robin");
  scene.join("d", { sessionTimeoutMs: 5999 });
  assert.equal(scene.responses.get("d"), "invalidSessionTimeout");
});

Deno.test("ClassicGroup rejects member metadata above its limit, also on a rejoin", () => {
  const { scene, a } = stableScene();
  const protocols = (bytes: number) => [{ name: "range", metadata: new Uint8Array(bytes) }];
  scene.join("a", { memberId: a.memberId, protocols: protocols(METADATA_BYTES_MAX) });
  assert.deepEqual([scene.responses.get("a"), scene.state], ["full", "stable"]);
  scene.join("s", { instanceId: "s", protocols: protocols(METADATA_BYTES_MAX / 2) });
  scene.join("s", { instanceId: "s", protocols: protocols(METADATA_BYTES_MAX) });
  assert.equal(scene.responses.get("s"), "full");
  scene.join("s", { instanceId: "s", protocols: protocols(METADATA_BYTES_MAX / 2 + 1) });
  assert.notEqual(scene.responses.get("s"), "full", "it replaces the last one");
});

Deno.test("ClassicGroup rejects too many protocols and oversized protocol names", () => {
  const { scene } = stableScene();
  const metadata = new Uint8Array(0);
  const range = { name: "range", metadata };
  for (
    const others of [Array(1000).fill(range), [{ name: "x".repeat(METADATA_BYTES_MAX), metadata }]]
  ) {
    scene.join("b", { protocols: [range, ...others] });
    assert.equal(scene.responses.get("b"), "full");
  }
});

Deno.test("ClassicGroup persists no metadata above the record size limit, and rebalances after a failover", () => {
  const scene = new Scene({ initialDelayMs: 1 });
  const protocols = [{ name: "range", metadata: new Uint8Array(GROUP_BYTES_MAX / 2) }];
  scene.join("a", { protocols });
  scene.join("s", { protocols, instanceId: "s", sessionTimeoutMs: 2 * REBALANCE_MS });
  scene.pass(2);
  const a = scene.joined("a");
  scene.sync("a", a);
  assert.ok(scene.saved[0]!.record.length < 1000);
  scene.moveTo(scene.store());
  assert.deepEqual([scene.heartbeat(a), scene.commit(a)], ["rebalancing", ""]);
  scene.join("a", { protocols, memberId: a.memberId });
  scene.pass(REBALANCE_MS);
  const lengths = scene.joined("a").members.map(({ metadata }) => metadata.length);
  assert.deepEqual(lengths, [GROUP_BYTES_MAX / 2], "the absent static member is removed");
});

Deno.test("ClassicGroup admits others after a member that lists a protocol twice", () => {
  const scene = new Scene();
  const range = { name: "range", metadata: bytesOf("a") };
  scene.join("a", { protocols: [range, range] });
  scene.join("b");
  assert.equal(scene.group.memberCount, 2);
});
