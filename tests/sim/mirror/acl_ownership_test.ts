/** MR15 and MR16, with random rules, edits on both sides and partial promotions. */

import assert from "node:assert/strict";
import { type AclBinding, OPERATION_CODES, RejectedError } from "../../../server/common/mod.ts";
import type { Source } from "../../../server/features/mirror/mod.ts";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/snapshot.ts";
import { kafkaSources } from "../../../server/protocols/kafka/client/mod.ts";
import { fake } from "../../helpers/fake.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { ClusterPair, MIRROR } from "./cluster_pair.ts";

const TOPICS = ["t", "t2", "u", "u2"];
const USERS = ["ann", "bob"];
const PATTERNS = ["*", "*", "*", "t*", "u*", ...TOPICS];
/** It exceeds the intervals of all syncs. */
const SETTLE_MS = 12_000;

interface Rule {
  user: string;
  operation: "read" | "write" | "all";
  pattern: string;
  isDeny?: boolean;
}

function aclOf({ operation, pattern }: Omit<Rule, "user">): AclBinding {
  return {
    operation,
    resource: "topic",
    name: pattern.replace("*", ""),
    isPrefix: pattern.endsWith("*"),
  };
}

/** Kafka's authorizer. Returns the allowed accesses to a topic, such as `ann read`. */
function accessOf(rules: readonly Rule[], topic: string): Set<string> {
  const covering = rules.filter(({ pattern }) =>
    new RegExp(`^${pattern.replace("*", ".*")}$`).test(topic)
  );
  return new Set(USERS.flatMap((user) =>
    ["read", "write"].filter((operation) => {
      const own = covering.filter((rule) =>
        [user, "*"].includes(rule.user) && [operation, "all"].includes(rule.operation)
      );
      return own.length > 0 && own.every(({ isDeny }) => !isDeny);
    }).map((operation) => `${user} ${operation}`)
  ));
}

/**
 * A mirror of a source with these rules. Walrus has no deny rules, so they replace the result of
 * the client's call.
 */
class Move {
  rules: Rule[];
  readonly pair: ClusterPair;
  readonly client: Source = Object.getPrototypeOf(
    kafkaSources(fake<Parameters<typeof kafkaSources>[0]>({ clock: { nowMs: () => 0 } }))({
      bootstrap: "s:1",
      configFile: "",
      clusterId: "",
    }),
  );
  readonly #original = { acls: this.client.acls, groupVisibility: this.client.groupVisibility };

  private constructor(pair: ClusterPair, rules: Rule[]) {
    this.pair = pair;
    this.rules = rules;
    this.client.acls = () =>
      Promise.resolve(this.rules.map(({ isDeny, operation, pattern, user }) => ({
        resourceType: 2,
        resourceName: pattern.replace(/(.)\*/, "$1"),
        patternType: /.\*/.test(pattern) ? 4 : 3,
        principal: `User:${user}`,
        host: "*",
        operation: OPERATION_CODES[operation],
        permissionType: isDeny ? 2 : 3,
      })));
  }

  static async start(seed: string, rules: Rule[]): Promise<Move> {
    const move = new Move(await ClusterPair.start(seed), rules);
    await move.select("t.*");
    await move.settle();
    return move;
  }

  get state() {
    return this.pair.target.machines[0]!.node!.inspect().metadata;
  }

  get localRules(): Rule[] {
    return [...this.state.users.acls].flatMap(([user, acls]) =>
      acls.map((
        { isPrefix, name, operation },
      ) => ({ user, operation, pattern: isPrefix ? `${name}*` : name } as Rule))
    );
  }

  get copies(): string[] {
    return TOPICS.filter((name) => this.state.topics.get(name)?.mirror);
  }

  /** The accesses that this cluster allows, and the source refuses. */
  excessOf(topic: string): string[] {
    return [...accessOf(this.localRules, topic).difference(accessOf(this.rules, topic))];
  }

  settle() {
    return this.pair.target.clock.runFor(SETTLE_MS);
  }

  select(include: string, name = MIRROR) {
    return this.pair.startMirror({ copiesAcls: true, include, name });
  }

  create(topic: string) {
    return this.pair.source.administer((broker) =>
      broker.createTopic(topic, { partitions: 1, settings: {} })
    );
  }

  promote(topic: string, allowsHiddenGroups = false) {
    return this.pair.target.administer(({ mirrors }) =>
      mirrors.promote({ name: MIRROR, topics: [topic], isForced: false, allowsHiddenGroups })
    );
  }

  alter(change: "add" | "remove", rule: Rule) {
    return this.pair.target.administer(({ users }) =>
      users.alterAcls(rule.user, { [change]: [aclOf(rule)], isExact: true })
    );
  }

  async problems() {
    return (await this.pair.until(() => true)).problems;
  }

  /** Runs the commands that the status prints for the matching problems. */
  async follow(text: RegExp): Promise<void> {
    for (const { advice } of (await this.problems()).filter((each) => text.test(each.text))) {
      const commands = advice.replaceAll("'", "").matchAll(
        /cli (grant|revoke) (\S+) (\w+) topic (\S+)/g,
      );
      for (const [, verb, user, operation, pattern] of commands) {
        await this.alter(verb === "grant" ? "add" : "remove", { user, operation, pattern } as Rule);
      }
    }
  }

  [Symbol.dispose](): void {
    Object.assign(this.client, this.#original);
    this.pair.finish();
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof RejectedError)) throw error;
}

for (const seed of testSeeds(12)) {
  Deno.test(`A move opens no topic to somebody whom its owner refuses (seed ${seed})`, async () => {
    const random = new SeededRandom(`acls ${seed}`);
    const draw = (): Rule => ({
      user: random.pick([...USERS, ...USERS, "*"]),
      operation: random.pick(["read", "read", "write", "all"] as const),
      pattern: random.pick(PATTERNS),
      isDeny: random.chance(0.3),
    });
    using move = await Move.start(`acls ${seed}`, Array.from({ length: 4 }, draw));
    const missing = random.shuffled(TOPICS.slice(1));
    const steps = {
      addRule: () => move.rules.push(draw()),
      removeRule: () =>
        move.rules.length > 0 && move.rules.splice(random.below(move.rules.length), 1),
      create: () => missing.length > 0 && move.create(missing.pop()!),
      select: () => move.select(".*"),
      promote: () =>
        move.copies.length > 0 && move.promote(random.pick(move.copies)).catch(ignoreRefusal),
      revoke: () =>
        move.localRules.length > 0 &&
        move.alter("remove", random.pick(move.localRules)).catch(ignoreRefusal),
      apply: () => move.follow(/the source grants/),
    };
    const names = [...Object.keys(steps), "removeRule", "promote"] as (keyof typeof steps)[];
    for (let left = 20; left > 0; left--) {
      const { copies, localRules } = move;
      const promoted = [...move.state.mirrors.get(MIRROR)!.promoted.keys()];
      const name = random.pick(names);
      await steps[name]();
      await move.settle();
      for (const topic of name === "apply" ? [] : promoted) {
        const gained = accessOf(move.localRules, topic).difference(accessOf(localRules, topic));
        assert.deepEqual([...gained], [], `${name} has widened the promoted topic ${topic}`);
      }
      for (const topic of move.copies.filter((each) => move.excessOf(each).length > 0)) {
        assert.ok(
          copies.includes(topic),
          `the copy of ${topic} began open to ${move.excessOf(topic)}`,
        );
        const isReported = (await move.problems()).some(({ kind, text }) =>
          kind === "failing" && text.includes("withdrawn")
        );
        assert.ok(isReported, `${topic} is open to ${move.excessOf(topic)} in silence`);
      }
    }
    await move.follow(/withdrawn/);
    await move.settle();
    assert.deepEqual((await move.problems()).filter(({ kind }) => kind !== "waiting"), []);
    assert.deepEqual(move.copies.flatMap((topic) => move.excessOf(topic)), []);
    assert.deepEqual(decodeSnapshot(encodeSnapshot(move.state)).mirrors, move.state.mirrors);
  });
}

const READ_ALL: Rule = { user: "ann", operation: "read", pattern: "*" };

Deno.test("A copied ACL can be changed locally only after the first promotion", async () => {
  using move = await Move.start("owner", [READ_ALL]);
  await assert.rejects(move.alter("remove", READ_ALL), /the mirror default copies/);
  await assert.rejects(move.alter("add", READ_ALL), /the mirror default copies/);
  await move.promote("t");
  await move.alter("remove", READ_ALL);
  await move.settle();
  assert.deepEqual(move.localRules, []);
});

Deno.test("A fence around a promoted topic neither changes rights nor fails the status", async () => {
  const all = { ...READ_ALL, operation: "all" } as const;
  using move = await Move.start("fence", [all]);
  await move.promote("t");
  move.rules.push({ user: "*", operation: "write", pattern: "t", isDeny: true });
  await move.create("t2");
  await move.settle();
  assert.deepEqual([move.copies, move.localRules], [["t2"], [all]]);
  assert.ok((await move.problems()).every(({ kind }) => kind === "waiting"));
});

Deno.test("A second mirror of the source doesn't follow its ACLs again", async () => {
  using move = await Move.start("second mirror", [READ_ALL]);
  await move.promote("t");
  move.rules = [{ ...READ_ALL, user: "bob" }];
  await move.create("u");
  await move.select("u", "second");
  await move.settle();
  assert.deepEqual([move.copies, move.localRules], [["u"], [{ ...READ_ALL, pattern: "t" }]]);
  await move.pair.target.administer(({ mirrors }) => mirrors.remove(MIRROR, null));
  await move.settle();
  assert.deepEqual(move.localRules, [{ ...READ_ALL, pattern: "t" }]);
  assert.deepEqual(
    decodeSnapshot(encodeSnapshot(move.state)).formerSources,
    move.state.formerSources,
  );
});

Deno.test("A promotion refuses if groups may be hidden, unless the operator allows it", async () => {
  using move = await Move.start("hidden", []);
  move.client.groupVisibility = () => Promise.resolve("some");
  await assert.rejects(move.promote("t"), /groups may be hidden.*Describe on the cluster/);
  assert.match((await move.promote("t", true)).warnings.join(), /hidden/);
});

Deno.test("The status lists a name that a client may not auto-create", async () => {
  using move = await Move.start("refused", []);
  await assert.rejects(
    move.pair.target.administer((broker) => broker.describeTopic("t.DLT", { create: true })),
    /selects this name/,
  );
  assert.deepEqual((await move.problems()).map(({ names }) => names), [["t.DLT"]]);
});

const failuresOf = async (move: Move) =>
  (await move.problems()).filter(({ kind }) => kind === "failing").map(({ text }) => text);

Deno.test("A promotion refuses while a withdrawn right opens its topic", async () => {
  using move = await Move.start("move 1", [READ_ALL]);
  await move.create("t2");
  await move.settle();
  await move.promote("t");
  move.rules = [];
  await move.settle();
  await assert.rejects(move.promote("t2"), /withdrawn/);
});

Deno.test("A narrowed ACL is tracked at once", async () => {
  using move = await Move.start("move 2", [READ_ALL]);
  await move.create("t2");
  await move.create("u");
  await move.settle();
  await move.promote("t");
  move.rules.push({ ...READ_ALL, pattern: "u", isDeny: true });
  // The pause only widens the window between two syncs.
  await move.pair.target.administer(({ mirrors }) => mirrors.pause(MIRROR));
  await move.select(".*");
  move.rules = [];
  await move.pair.target.administer(({ mirrors }) => mirrors.resume(MIRROR));
  await move.settle();
  assert.deepEqual(move.excessOf("t2"), ["ann read"]);
  assert.notDeepEqual(await failuresOf(move), []);
});

Deno.test("A narrower pattern, as the status advises, is tracked", async () => {
  using move = await Move.start("move 3", [READ_ALL]);
  await move.create("t2");
  await move.settle();
  await move.promote("t");
  move.rules.push({ ...READ_ALL, pattern: "u", isDeny: true });
  await move.alter("add", { ...READ_ALL, pattern: "t*" });
  await move.alter("remove", READ_ALL);
  await move.settle();
  move.rules = [];
  await move.settle();
  assert.notDeepEqual(await failuresOf(move), []);
});

Deno.test("A removed mirror leaves no withdrawn pattern for the next team", async () => {
  using move = await Move.start("move 5", [READ_ALL]);
  await move.promote("t");
  await move.pair.target.administer(({ mirrors }) => mirrors.remove(MIRROR, null))
    .catch(ignoreRefusal);
  move.rules = [{ ...READ_ALL, user: "bob" }];
  await move.create("u");
  await move.select("u").catch(ignoreRefusal);
  await move.settle();
  assert.deepEqual(move.copies.flatMap((topic) => move.excessOf(topic)), []);
  assert.ok(!accessOf(move.localRules, "t").has("bob read"));
});

Deno.test("A withdrawal before the first promotion is applied or reported", async () => {
  using move = await Move.start("move 6", [READ_ALL]);
  await move.pair.target.administer(({ mirrors }) => mirrors.remove(MIRROR, "delete"));
  await move.select("t.*");
  await move.settle();
  move.rules = [];
  await move.settle();
  assert.ok(move.excessOf("t").length === 0 || (await failuresOf(move)).length > 0);
});

Deno.test("A mirror copies a secured source into an open cluster only if told to", async () => {
  using move = await Move.start("open", [READ_ALL]);
  const start = (changes: object) =>
    move.pair.target.administer(({ mirrors }) => {
      const { spec } = move.state.mirrors.get(MIRROR)!;
      return mirrors.start({ ...spec, ...changes }).then(() => "started", ({ message }) => message);
    });
  assert.match(await start({ include: "t|u" }), /source is secured.*--allow-anonymous/);
  assert.equal(await start({ bytesPerSecond: 1e6 }), "started");
});
