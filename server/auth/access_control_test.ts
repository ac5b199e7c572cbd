import assert from "node:assert/strict";
import { LineLogger, RealRandom } from "../../world/real/mod.ts";
import { SeededRandom, SimClock } from "../../tests/sim/world/mod.ts";
import { type Broker, unavailableBroker } from "../broker/mod.ts";
import {
  type AclBinding,
  ForbiddenError,
  LoginThrottle,
  Passwords,
  scramKeys,
  type ScramMechanism,
  UnauthenticatedError,
  UnavailableError,
} from "../common/mod.ts";
import {
  ANONYMOUS,
  type Change,
  EVERYONE,
  hasLogins,
  MetadataState,
  publicAclsOf,
  type UserCommand,
} from "../metadata/mod.ts";
import { type Access, AccessControl, AuditLog, CLUSTER_OWNER, LOCAL_OWNER } from "./mod.ts";
import { ScramClient } from "./scram.ts";
import { grantedAclsOf } from "./callers.ts";
import { clientKeyOf, proofOf } from "./scram.ts";

const READ: AclBinding = { operation: "read", resource: "topic", name: "logs", isPrefix: false };
const ALTER: AclBinding = { operation: "alter", resource: "cluster", name: "", isPrefix: false };
const bytes = (text: string) => new TextEncoder().encode(text);

class World {
  readonly state: MetadataState;
  /** The node's log and the audit log. */
  log = "";
  readonly #logger = new LineLogger({
    clock: new SimClock(),
    format: "json",
    threshold: "debug",
    sink: (line) => this.log += line,
  });
  readonly loginThrottle = new LoginThrottle({
    clock: new SimClock(),
    logger: this.#logger,
    random: new SeededRandom(1),
  });
  areUsersKnown = true;
  mayHaveUsers: boolean | null = false;
  readonly control: AccessControl;
  readonly broker: Broker = Object.assign(unavailableBroker("not needed"), {
    isNotServing: false,
    fetch: () => Promise.resolve({ bytes: bytes("hello"), count: 1 }),
  });

  /** @param options.state Another node's metadata, to share with this one. */
  constructor(
    { passwords = [], localToken = "token", state = new MetadataState(), clusterSecret = "" }: {
      clusterSecret?: string;
      passwords?: string[];
      localToken?: string;
      state?: MetadataState;
    } = {},
  ) {
    this.state = state;
    this.control = new AccessControl({
      broker: () => this.broker,
      users: () => this.state.users,
      clusterSecret: () => clusterSecret,
      sessions: { state: () => this.state, end: () => assert.fail("no logout") },
      publicAcls: () => publicAclsOf(this.state),
      hasLogins: () => hasLogins(this.state),
      clock: new SimClock(),
      logger: this.#logger,
      areUsersKnown: () => this.areUsersKnown,
      mayHaveUsers: () => this.mayHaveUsers,
      passwords: new Passwords(passwords),
      localToken,
      isProxy: (host) => host === "127.0.0.9",
      auditLog: new AuditLog(this.#logger, new SimClock()),
      loginThrottle: this.loginThrottle,
      random: new RealRandom(),
    });
  }

  open = (host = "127.0.0.1") => this.control.open({ remote: `${host}:1` });

  apply(command: UserCommand): void {
    const changes: Change[] = [];
    assert.deepEqual(this.state.apply(command, changes), { ok: true });
    for (const change of changes) this.control.usersChanged(change);
  }

  async put(name: string, password: string): Promise<void> {
    const mechanism: ScramMechanism = "SCRAM-SHA-256";
    const keys = await scramKeys(mechanism, bytes(password), { salt: bytes(name), iterations: 10 });
    this.apply({
      kind: "putUser",
      name,
      credentials: [{ mechanism, ...keys }],
      quota: null,
      secret: bytes("secret"),
      expectedVersion: null,
    });
  }

  grant(user: string, ...add: AclBinding[]): void {
    this.apply({ kind: "alterAcls", user, add, remove: [] });
  }
}

const fetchLogs = (broker: Broker) => broker.fetch("logs", { offset: 0, count: 1, maxBytes: 1 });

Deno.test("An open cluster serves all clients, but only its owner can create the first user", async () => {
  const world = new World();
  const access = world.open();
  assert.deepEqual([access.mustLogIn, access.user], [false, null]);
  await fetchLogs(access.broker());
  await assert.rejects(
    access.broker().users.put("mallory", { password: "x" }),
    /walrus cli --data-dir/,
  );
  await assert.rejects(access.broker().users.alterAcls(ANONYMOUS, {}), ForbiddenError);
  await access.logInWith(bytes("token"));
  assert.equal(access.user, LOCAL_OWNER);
  await assert.rejects(access.broker().users.put("alice", { password: "x" }), UnavailableError);
  assert.equal(access.broker(), access.broker(), "the same one for each request");
});

Deno.test("An open cluster rejects all logins with the same error, and counts none as a failed login", async () => {
  const world = new World();
  const scram = world.open().startScram("SCRAM-SHA-256");
  const client = new ScramClient("SCRAM-SHA-256", {
    nonce: "abc",
    iterationsMin: 1,
    user: "alice",
    password: "sesame",
  });
  const challenge = new TextDecoder().decode(await scram.next(bytes(client.first())));
  const attempts = [
    () => world.open().logInWith(bytes("the cluster's password")),
    () => world.open().logInWith(bytes("alice sesame")),
    () => world.open().logIn("alice", bytes("sesame")),
    () => world.open().logIn("", bytes("the cluster's password")),
    async () => scram.next(bytes(await client.final(challenge))),
  ];
  for (const attempt of attempts) {
    await assert.rejects(attempt, (error: Error) => {
      assert.match(error.message, /no users and no password.*connect without credentials/);
      return error instanceof UnauthenticatedError;
    });
  }
  assert.equal(world.loginThrottle.count, 0);
});

Deno.test("Creating the first user restricts unauthenticated clients to the ACLs of anonymous", async () => {
  const world = new World();
  const [before, waiting] = [world.open(), world.open()];
  const broker = waiting.broker();
  await world.put("alice", "sesame");
  assert.ok(before.mustLogIn);
  await assert.rejects(fetchLogs(broker), UnauthenticatedError);
  assert.throws(() => before.broker().describeCluster(0), UnauthenticatedError);
  world.grant(ANONYMOUS, READ);
  assert.ok(!before.mustLogIn);
  await fetchLogs(before.broker());
  await assert.rejects(before.broker().deleteTopic("logs"), ForbiddenError);
});

Deno.test("A user can authenticate with AUTH, with a username and password, and with SCRAM", async () => {
  const world = new World({ passwords: ["the cluster's password"] });
  await world.put("alice", "two words");
  const text = world.open();
  await text.logInWith(bytes("alice two words"));
  assert.equal(text.user, "alice");
  await text.logInWith(bytes("the cluster's password"));
  assert.equal(text.user, CLUSTER_OWNER);
  const plain = world.open();
  await plain.logIn("alice", bytes("two words"));
  assert.equal(plain.user, "alice");
  const scram = world.open();
  const exchange = scram.startScram("SCRAM-SHA-256");
  const client = new ScramClient("SCRAM-SHA-256", {
    nonce: "abc",
    iterationsMin: 1,
    user: "alice",
    password: "two words",
  });
  const challenge = await exchange.next(bytes(client.first()));
  assert.equal(scram.user, null);
  const response = await exchange.next(
    bytes(await client.final(new TextDecoder().decode(challenge))),
  );
  client.mustBeServer(new TextDecoder().decode(response));
  assert.deepEqual([scram.user, exchange.isDone], ["alice", true]);
});

Deno.test("A malformed first SCRAM message is rejected without an internal error", async () => {
  const world = new World();
  await world.put("alice", "sesame");
  for (const first of ["", "p=tls-unique,,n=alice,r=x", "n,a=bob,n=alice,r=x"]) {
    const exchange = world.open().startScram("SCRAM-SHA-256");
    await assert.rejects(exchange.next(bytes(first)), UnauthenticatedError);
  }
});

Deno.test("An invalid password, an unknown user and an invalid proof get the same error and are counted", async () => {
  const world = new World();
  await world.put("alice", "sesame");
  const attempts: ((access: Access) => Promise<void>)[] = [
    (access) => access.logIn("alice", bytes("Sesame")),
    (access) => access.logIn("mallory", bytes("sesame")),
    (access) => access.logIn("", bytes("")),
    (access) => access.logInWith(bytes("token2")),
    (access) => access.logInWith(bytes("alice  sesame")),
  ];
  const messages = new Set<string>();
  for (const [host, attempt] of attempts.entries()) {
    // Use a new address for each attempt. Otherwise the later attempts would be throttled.
    const access = world.open(`10.0.0.${host}`);
    const error = await attempt(access).catch((error) => error);
    assert.ok(error instanceof UnauthenticatedError);
    messages.add(error.message);
    assert.equal(access.user, null);
  }
  assert.equal(messages.size, 1);
  assert.equal(world.loginThrottle.count, attempts.length);
});

Deno.test("The owner token bypasses login throttling for its host", async () => {
  const world = new World({ passwords: ["the cluster's password"] });
  for (let i = 0; i < 10; i++) world.loginThrottle.recordFailure({ remote: "127.0.0.1:1" }, "");
  // The clock doesn't advance, so a throttled login never completes.
  const [owner, waiting] = [world.open(), world.open()];
  waiting.logInWith(bytes("the cluster's password"));
  owner.logInWith(bytes("token"));
  await new Promise((resolve) => setTimeout(resolve));
  assert.deepEqual([owner.user, waiting.user], [LOCAL_OWNER, null]);
});

Deno.test("A session survives the first user on all nodes, if it proves the cluster secret", async () => {
  const nowMs = 1e12;
  const passwords = ["sesame"];
  const state = new MetadataState();
  const tokenOf = async (clusterSecret: string) => {
    const owner = new World({ passwords, state, clusterSecret }).open();
    await owner.logInWith(bytes("sesame"));
    return await owner.issueToken(bytes("sesame"), nowMs + 5000);
  };
  const userOf = async (token: string, options = {}) => {
    const access = new World({ passwords, state, clusterSecret: "ours", ...options }).open();
    await access.resume(token, nowMs);
    return access.user;
  };
  const [ours, foreign, bare] = [await tokenOf("ours"), await tokenOf("other"), await tokenOf("")];
  assert.equal(await userOf(bare), CLUSTER_OWNER);
  state.users.secret = bytes("from the first user");
  assert.equal(await userOf(ours), CLUSTER_OWNER);
  assert.equal(await userOf(ours, { passwords: ["changed"] }), null);
  assert.deepEqual([await userOf(foreign), await userOf(bare)], [null, null]);
  assert.equal(await userOf(`${bare}~${bare.split(".")[2]}`, { clusterSecret: "" }), null);
});

Deno.test("A node that starts without a quorum accepts only new sessions of the owner", async () => {
  const logIn = async (world: World, endMs: number) => {
    const owner = world.open();
    await owner.logInWith(bytes("sesame"));
    return await owner.issueToken(bytes("sesame"), endMs);
  };
  const old = await logIn(new World({ passwords: ["sesame"] }), 5000);
  const restarted = new World({ passwords: ["sesame"] });
  const userOf = async (token: string) => {
    const access = restarted.open();
    await access.resume(token, 0);
    return access.user;
  };
  restarted.areUsersKnown = false;
  assert.equal(await userOf(old), null, "the node may lack its logout");
  const fresh = await logIn(restarted, 9000);
  assert.deepEqual([await userOf(old), await userOf(fresh)], [null, CLUSTER_OWNER]);
  restarted.areUsersKnown = true;
  assert.equal(await userOf(old), CLUSTER_OWNER);
});

Deno.test("The owner token grants access only from the node's own host", async () => {
  const nowMs = 1e12;
  const first = new World();
  const owner = first.open();
  await owner.logInWith(bytes("token"));
  const session = await owner.issueToken(bytes("token"), nowMs + 5000);
  const logins = [
    (access: Access) => access.logIn("", bytes("token")),
    (access: Access) => access.logInWith(bytes("token")),
    (access: Access) => access.resume(session, nowMs),
  ];
  const clients: [remote: string, forwardedFor: string | null, isLocal: boolean][] = [
    ["unix:0", null, true],
    ["127.0.0.1:1", null, true],
    ["[::1]:1", null, true],
    ["[::ffff:127.0.0.1]:1", null, true],
    ["127.0.0.9:1", "127.0.0.2", true],
    ["10.0.0.1:1", null, false],
    ["10.0.0.1:1", "127.0.0.1", false],
    ["127.0.0.9:1", "203.0.113.9", false],
    ["127.0.0.9:1", "unknown", false],
    ["127.0.0.1:1", "203.0.113.9", false],
  ];
  for (const [remote, forwardedFor, isLocal] of clients) {
    for (const logIn of logins) {
      const access = new World().control.open({ remote }, undefined, forwardedFor);
      await logIn(access).catch((error) => assert.ok(error instanceof UnauthenticatedError));
      assert.equal(access.user, isLocal ? LOCAL_OWNER : null, `${remote} for ${forwardedFor}`);
    }
  }
  const elsewhere = new World({ passwords: ["shared"] }).open("10.0.0.1");
  await elsewhere.logInWith(bytes("shared"));
  assert.equal(elsewhere.user, CLUSTER_OWNER);
});

Deno.test("An ACL change applies immediately, even to a broker that is already in use", async () => {
  const world = new World();
  await world.put("alice", "sesame");
  await world.put("bob", "sesame");
  const access = world.open();
  await access.logIn("alice", bytes("sesame"));
  const broker = access.broker();
  await assert.rejects(fetchLogs(broker), /alice is not authorized to read topic logs/);
  world.grant("alice", READ);
  await fetchLogs(broker);
  world.apply({ kind: "alterAcls", user: "alice", add: [], remove: [READ] });
  await assert.rejects(fetchLogs(broker), ForbiddenError);
  world.grant(EVERYONE, ALTER);
  await fetchLogs(broker);
});

Deno.test("Deleting a user or changing its password permanently invalidates its logins", async () => {
  const world = new World();
  await world.put("alice", "sesame");
  await world.put("bob", "sesame");
  world.grant("alice", READ);
  const [first, second] = [world.open(), world.open()];
  await first.logIn("alice", bytes("sesame"));
  await world.put("alice", "other");
  await second.logIn("alice", bytes("other"));
  assert.deepEqual([first.user, first.mustLogIn, second.user], [null, true, "alice"]);
  await assert.rejects(fetchLogs(first.broker()), UnauthenticatedError);
  await assert.rejects(first.logIn("alice", bytes("sesame")), UnauthenticatedError);
  await fetchLogs(second.broker());
  world.apply({ kind: "removeUser", name: "alice" });
  assert.ok(second.mustLogIn);
  await world.put("alice", "other");
  assert.ok(second.mustLogIn, "it is another user");
});

Deno.test("A session token is valid on any node until it expires or the password changes", async () => {
  const nowMs = 1e12;
  const world = new World();
  const { state } = world;
  await world.put("alice", "sesame");
  await world.put("mallory", "sesame");
  const other = new World({ state, localToken: "another token" });
  const resume = async (token: string, { atMs = nowMs, node = other } = {}) => {
    const access = node.open();
    await access.resume(token, atMs);
    return access.user;
  };
  const tokenOf = async (name: string, password: string) => {
    const access = world.open();
    await access.logIn(name, bytes(password));
    return await access.issueToken(bytes(password), nowMs + 5000);
  };
  const token = await tokenOf("alice", "sesame");
  assert.equal(await resume(token), "alice");
  assert.equal(await resume(token, { atMs: nowMs + 5000 }), null);
  const [end, name, proof] = token.split(".") as [string, string, string];
  const [, otherName, otherProof] = (await tokenOf("mallory", "sesame")).split(".");
  const changed = [
    `${Number(end) + 1}.${name}.${proof}`,
    `${end}.${name}.${otherProof}`,
    `${end}.${otherName}.${proof}`,
    `${end}.${name}.`,
    `${end}.${name}.${proof.slice(0, 9)}`,
    `${end}.${name}.${proof.slice(0, 10)}`,
    `${end}.${btoa("nobody")}.${proof}`,
    "",
  ];
  for (const text of changed) assert.equal(await resume(text), null, text);
  other.areUsersKnown = false;
  await assert.rejects(resume(token), UnavailableError);
  other.areUsersKnown = true;

  const local = await tokenOf("", "token");
  assert.equal(await resume(local, { node: world }), LOCAL_OWNER);
  assert.equal(await resume(local), null, "it gives access to one node only");

  await world.put("alice", "other");
  assert.equal(await resume(token), null);
  await world.put("alice", "sesame");
  const access = world.open();
  await access.logIn("alice", bytes("sesame"));
  await assert.rejects(access.issueToken(bytes("other"), nowMs + 5000), UnauthenticatedError);
  const last = await access.issueToken(bytes("sesame"), nowMs + 5000);
  assert.equal(await resume(last), "alice");
  world.apply({ kind: "removeUser", name: "alice" });
  assert.equal(await resume(last), null);
});

Deno.test("A session token for the cluster password is valid on all nodes that still accept that password", async () => {
  const [one, both, changed] = [["old"], ["new", "old"], ["new"]].map((passwords) =>
    new World({ passwords })
  ) as [World, World, World];
  const access = one.open();
  await access.logIn("", bytes("old"));
  const token = await access.issueToken(bytes("old"), 5000);
  for (const [node, user] of [[both, CLUSTER_OWNER], [changed, null]] as const) {
    const browser = node.open();
    await browser.resume(token, 0);
    assert.equal(browser.user, user);
  }
});

Deno.test("A node that has just started doesn't treat a cluster with users as open", async () => {
  const world = new World();
  world.areUsersKnown = false;
  assert.ok(!world.open().mustLogIn, "it has never heard of users");
  world.mayHaveUsers = true;
  const access = world.open();
  assert.ok(access.mustLogIn);
  // Kafka clients then try another node. They may have anonymous access, and would treat a denial
  // as fatal.
  assert.ok(access.broker().isNotServing);
  await assert.rejects(access.logIn("alice", bytes("sesame")), UnavailableError);
  assert.equal(world.loginThrottle.count, 0);
  await access.logInWith(bytes("token"));
  await fetchLogs(access.broker());
});

Deno.test("A node that may have missed the first user serves only its owner, and returns a retriable error", async () => {
  const world = new World();
  Object.assign(world, { areUsersKnown: false, mayHaveUsers: null });
  const access = world.open();
  assert.ok(!access.mustLogIn, "Kafka clients would give their messages up");
  assert.ok(!world.control.isOpen);
  assert.ok(access.broker().isNotServing);
  await assert.rejects(fetchLogs(access.broker()), UnavailableError);
  await access.logInWith(bytes("token"));
  await fetchLogs(access.broker());

  const other = world.open();
  world.areUsersKnown = true;
  await fetchLogs(other.broker());
  await world.put("alice", "sesame");
  assert.ok(other.mustLogIn);
  await assert.rejects(fetchLogs(other.broker()), UnauthenticatedError);

  const guarded = new World({ passwords: ["sesame"] });
  Object.assign(guarded, { areUsersKnown: false, mayHaveUsers: null });
  assert.ok(guarded.open().mustLogIn, "the password is needed in any case");
});

Deno.test("The logs name the user of a failed login only if that user exists", async () => {
  const logins = [
    (access: Access, name: string) => access.logIn(name, bytes("wrong")),
    (access: Access, name: string) => access.logInWith(bytes(`${name} wrong`)),
  ];
  for (const logIn of logins) {
    for (const name of ["alice", "hunter2"]) {
      const world = new World();
      await world.put("alice", "hunter2");
      await assert.rejects(logIn(world.open(), name), UnauthenticatedError);
      assert.match(world.log, /authentication failed.*log in/s);
      assert.doesNotMatch(world.log, /hunter2|wrong/);
      assert.equal(/"user":"alice".*"resource":"alice"/s.test(world.log), name === "alice");
    }
  }
});

Deno.test("Metadata version 3 copies the ACLs of * to anonymous once, also for background work", () => {
  for (const formats of [[3], [2, 3]]) {
    const world = new World();
    const { state } = world;
    state.format = 1;
    const mayRead = () => grantedAclsOf(state, ANONYMOUS).may("read", "topic", "logs");
    const write = { ...READ, operation: "write" } as const;
    world.grant(EVERYONE, READ);
    world.grant(ANONYMOUS, write);
    for (const format of formats) {
      assert.deepEqual(state.users.acls.get(ANONYMOUS), [write]);
      state.apply({ kind: "raiseFormat", format }, []);
    }
    assert.ok(mayRead());
    assert.deepEqual(state.users.acls, new Map([[EVERYONE, [READ]], [ANONYMOUS, [READ, write]]]));
    world.apply({ kind: "alterAcls", user: ANONYMOUS, add: [], remove: [READ] });
    state.apply({ kind: "raiseFormat", format: 3 }, []);
    assert.ok(!mayRead());
  }
});

Deno.test("Stored SCRAM keys forge no session, and a recovered client key ends with its password", async () => {
  const world = new World();
  const { users } = world.state;
  await world.put("alice", "sesame");
  const credential = users.byName.get("alice")!.credentials[0]!;
  const encode = (data: Uint8Array) => data.toBase64({ alphabet: "base64url", omitPadding: true });
  const forge = (key: Uint8Array) => {
    const payload = `1000.${encode(bytes("alice"))}`;
    const proof = proofOf(credential, key, `session ${payload} ${users.secret.toBase64()}`);
    return world.control.callerWithToken(`${payload}.${encode(proof)}`, 0);
  };
  for (const key of [credential.storedKey, credential.serverKey, users.secret]) {
    assert.equal(await forge(key), null);
  }
  // The stored key and one recorded login reveal this key (RFC 5802, section 9).
  const clientKey = await clientKeyOf(credential, bytes("sesame"));
  assert.ok(await forge(clientKey));
  await world.put("alice", "another");
  assert.equal(await forge(clientKey), null);
});
