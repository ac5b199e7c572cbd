import assert from "node:assert/strict";
import { exportJWK, generateKeyPair, SignJWT, UnsecuredJWT } from "jose";
// Preloaded, because simulated time would advance while a node loads it.
import "../../../server/auth/oidc/mod.ts";
import { grantedAclsOf } from "../../../server/auth/mod.ts";
import { type AclBinding, type IssuerConfig, NO_QUOTA } from "../../../server/common/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { loginProblems } from "../../../server/reports/security_problems.ts";
import { sleep } from "../../../world/mod.ts";
import { TestIssuer } from "../../helpers/users/mod.ts";
import { directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { connectTo, encodeHttpRequest, sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

const READ: AclBinding = { operation: "read", resource: "topic", name: "t", isPrefix: false };
const SUPERUSER: AclBinding = {
  operation: "alter",
  resource: "cluster",
  name: "",
  isPrefix: false,
};
const COGNITO = { aud: undefined, token_use: "access", client_id: "walrus" };
const ENCODER = new TextEncoder();

/**
 * Starts an open cluster with the topic `t`, and restarts the first `configured` nodes with two
 * issuers.
 */
async function setUp(
  { nodes = 1, configured = nodes, ...changes }: Partial<IssuerConfig> & {
    nodes?: number;
    configured?: number;
  } = {},
) {
  const lines: string[] = [];
  const cluster = directedCluster("tokens", {
    nodes,
    diskLatencyMs: { min: 0.1, max: 0.2 },
    onLine: (line) => lines.push(line),
  });
  const { administer, clock, machines } = cluster;
  const wallMs = () => clock.wallMs();
  const issuer = await new TestIssuer("https://id.test", wallMs).rotate();
  const other = await new TestIssuer("https://other.test", wallMs).rotate();
  await cluster.start();
  assert.equal(await (await cluster.connect("n1"))("REGISTER t"), "OK");
  const restart = async (
    index: number,
    issuers = [{ ...issuer.config, ...changes }, { ...other.config, name: "other" }],
    settings = {},
  ) => {
    const machine = machines[index]!;
    machine.kill();
    machine.settings = { issuers, ...settings };
    machine.extensions = {
      http: (url) => (url.startsWith(other.url) ? other : issuer).http(url),
      readConfigFile: () => Promise.reject(new Error("no such file")),
    };
    machine.start();
    await clock.runUntil(() => machine.state === "up", { maxMs: STEP_MS_MAX });
    await clock.runFor(3000);
  };
  for (let index = 0; index < configured; index++) await restart(index);
  const send = (token: string, line = "GET /v1/session", host = "n1") =>
    sendHttp(cluster, { line, headers: { authorization: `Bearer ${token}` } }, host);
  return {
    ...cluster,
    issuer,
    other,
    lines,
    restart,
    send,
    ask: (...request: Parameters<typeof send>) => clock.settle(send(...request)),
    grant: (name: string, acl = READ) =>
      administer(({ users }) => users.alterAcls(name, { add: [acl] })),
    kafka: () => clock.settle(SimKafkaClient.connect(cluster, "client", "n1")),
    logIn: async (client: SimKafkaClient, token: string, header = "n,,") => {
      await clock.settle(client.ask("SaslHandshake", 1, { mechanism: "OAUTHBEARER" }));
      const authBytes = ENCODER.encode(`${header}\x01auth=Bearer ${token}\x01pool=x\x01\x01`);
      return await clock.settle(client.ask("SaslAuthenticate", 2, { authBytes }));
    },
    [Symbol.dispose]: cluster.finish,
  };
}

Deno.test("An invalid token is refused with its reason, on each protocol and in the log", async () => {
  using cluster = await setUp();
  const { ask, clock, issuer, lines, other } = cluster;
  const nowS = clock.wallMs() / 1000;
  const claims = { iss: issuer.url, aud: "walrus", sub: "billing", exp: nowS + 3600 };
  const stranger = await generateKeyPair("ES256");
  const ownKey = {
    alg: "ES256",
    jku: "https://evil.test/keys",
    jwk: await exportJWK(stranger.publicKey),
  };
  const cases: [string, RegExp][] = [
    [new UnsecuredJWT(claims).encode(), /algorithm is "none"/],
    [
      await new SignJWT(claims).setProtectedHeader({ alg: "HS256" }).sign(
        ENCODER.encode(JSON.stringify(issuer.keys[0])),
      ),
      /algorithm is "HS256"/,
    ],
    [await issuer.token({ aud: ["shop"] }), /audience is \["shop"\]: expected "walrus"/],
    [await issuer.token({ aud: undefined }), /audience is missing/],
    [await issuer.token({ aud: undefined, client_id: "walrus" }), /audience is missing/],
    [await issuer.token({ ...COGNITO, client_id: "shop" }), /client_id is "shop"/],
    [await issuer.token({ ...COGNITO, aud: "shop" }), /audience is "shop"/],
    [await issuer.token({ iss: "https://evil.test" }), /issuer is "https:..evil.test"/],
    [await issuer.token({ lifetimeS: -2 }), /expired at 2026/],
    [await issuer.token({ exp: undefined }), /missing required exp/],
    [await issuer.token({ nbf: nowS + 600 }), /not valid before/],
    [await issuer.token({}, { kid: "unknown" }), /no key of its issuer/],
    [await other.token({ iss: issuer.url }), /no key of its issuer/],
    [
      await new SignJWT(claims).setProtectedHeader(ownKey).sign(stranger.privateKey),
      /no key of its issuer/,
    ],
    [await issuer.token({ sub: undefined }), /claim sub is missing/],
    [await issuer.token({ sub: "x\ngroup:oidc:admins" }), /no control characters/],
    ["b3BhcXVl", /not a signed JWT/],
  ];
  for (const [token, reason] of cases) {
    const { head, json, status } = await ask(token);
    assert.equal(status, 401);
    assert.match(json.detail, reason);
    assert.match(head, /www-authenticate: Bearer error="invalid_token"/);
    const { errorCode, errorMessage } = await cluster.logIn(await cluster.kafka(), token);
    assert.equal(errorCode, ERROR_CODES.SASL_AUTHENTICATION_FAILED);
    assert.match(errorMessage!, reason);
    assert.match(await (await cluster.connect("n1"))(`AUTH @token ${token}`), reason);
    assert.ok(!lines.join().includes(token));
  }
  assert.equal(lines.filter((line) => line.includes("it expired at")).length, 1);
  assert.ok(issuer.requests.every((url) => url.startsWith(issuer.url)));
});

Deno.test("A token has the ACLs of its issuer's principal and groups, and of no other", async () => {
  using cluster = await setUp({ groupsClaim: "shop.example.roles" });
  const { administer, ask, grant, issuer, other } = cluster;
  await administer(({ users }) => users.put("carol", { password: "secret" }));
  await grant("carol", SUPERUSER);
  const sub = "system:serviceaccount:shop:billing";
  await grant(`oidc:${sub}`);
  await grant("group:oidc:Sales Team");
  const statusOf = async (token: Promise<string>) =>
    (await ask(await token, "GET /v1/topics/t")).status;
  const member = issuer.token({ "shop.example": { roles: ["x".repeat(9000), "Sales Team"] } });
  for (const token of [member, issuer.token({ sub })]) assert.equal(await statusOf(token), 200);
  for (
    const token of [
      issuer.token({ sub: "carol" }),
      issuer.token({ sub: "@local" }),
      issuer.token({ sub: "group:oidc:Sales Team" }),
      other.token({ sub, groups: ["Sales Team"] }),
    ]
  ) {
    assert.equal(await statusOf(token), 403);
  }
  const text = await cluster.connect("n1");
  assert.equal(await text(`AUTH @token ${await member}`), "OK");
  assert.equal(await text("GET t"), "EMPTY");
  const { metadata } = cluster.machines[0]!.node!.inspect();
  const mayDeadLetter = () =>
    grantedAclsOf(metadata, "oidc:billing\ngroup:oidc:Sales Team").may("read", "topic", "t");
  assert.ok(mayDeadLetter());
  await administer(({ users }) => users.remove("group:oidc:Sales Team"));
  assert.match(await text("GET t"), /not authorized/);
  assert.ok(!mayDeadLetter());
});

Deno.test("One node with an issuer closes all nodes, also after it has lost its flags", async () => {
  using cluster = await setUp({ nodes: 3, configured: 1 });
  for (const problem of [/only passwords on node . and ./, /no node accepts tokens/]) {
    for (const { host } of cluster.machines) {
      assert.match(await (await cluster.connect(host))("GET t"), /^ERR password required/);
      assert.equal(
        (await cluster.clock.settle(sendHttp(cluster, { line: "GET /v1/topics" }, host))).status,
        401,
      );
      assert.equal(await (await cluster.connectKafka(host)).epochOf("t"), null);
    }
    const { access } = await cluster.administer((broker) => broker.status());
    assert.match(loginProblems(access)[0]!.text, problem);
    await cluster.restart(0, []);
  }
});

Deno.test("A Kafka session lasts as long as its newest token, which must have the same user", async () => {
  using cluster = await setUp({ clockSkewMs: 5000 });
  const { clock, issuer, kafka, logIn } = cluster;
  await cluster.grant("group:oidc:readers");
  const client = await kafka();
  for (const groups of [["readers"], [], ["readers"]]) {
    const { sessionLifetimeMs } = await logIn(
      client,
      await issuer.token({ groups, lifetimeS: 15 }),
      "n,a=billing,",
    );
    assert.ok(sessionLifetimeMs > 14_000 && sessionLifetimeMs <= 16_000, `${sessionLifetimeMs}`);
    await clock.runFor(14_000);
    assert.equal(await clock.settle(client.epochOf("t")) !== null, groups.length > 0);
  }
  const startMs = clock.nowMs();
  await assert.rejects(clock.settle(client.fetch("t", 0, { waitMs: 11_000 })));
  assert.ok(clock.nowMs() - startMs < 8000);

  const late = await kafka();
  const { sessionLifetimeMs } = await logIn(late, await issuer.token({ lifetimeS: -2 }));
  assert.ok(sessionLifetimeMs > 0 && sessionLifetimeMs <= 4000, "0 would mean forever");
  assert.match(
    (await logIn(late, await issuer.token({ sub: "ann" }))).errorMessage!,
    /belongs to "oidc:billing"/,
  );
  assert.match(
    (await logIn(await kafka(), await issuer.token(), "n,a=ann,")).errorMessage!,
    /authorization id/,
  );
});

Deno.test("An idle event stream and a text connection end with their token", async () => {
  using cluster = await setUp();
  const { clock, issuer } = cluster;
  await cluster.grant("oidc:billing");
  const token = await issuer.token({ lifetimeS: 3 });
  const text = await cluster.connect("n1");
  assert.equal(await text(`AUTH @token ${token}`), "OK");
  const stream = await clock.settle(connectTo(cluster, "n1"));
  const startMs = clock.nowMs();
  const headers = { authorization: `Bearer ${token}`, accept: "text/event-stream" };
  await clock.settle(
    stream.write(encodeHttpRequest({ line: "GET /v1/topics/t/messages/live", headers })),
  );
  while (await clock.settle(stream.read(new Uint8Array(4096))) !== null);
  assert.ok(Math.abs(clock.nowMs() - startMs - 3600) < 1000);
  await assert.rejects(text("GET t"));
});

Deno.test("While the provider is down, all nodes accept the keys that any node has seen", async () => {
  using cluster = await setUp({ nodes: 3 });
  const { ask, clock, issuer } = cluster;
  const statusOf = async (token: string, host: string) =>
    (await ask(token, undefined, host)).status;
  const jobOf = () =>
    cluster.machines[2]!.node!.jobs.report.find(({ name }) => name === "oidc-keys")!;
  const first = await issuer.token();
  const second = await (await issuer.rotate()).token();
  assert.equal(await statusOf(second, "n1"), 200);
  issuer.isDown = true;
  await clock.runFor(100);
  await cluster.restart(2);
  for (const host of ["n2", "n3"]) assert.equal(await statusOf(second, host), 200);
  assert.match(jobOf().problem!.error, /connection refused/);
  const third = await (await issuer.rotate()).token();
  assert.equal(await statusOf(third, "n1"), 503);
  await assert.rejects(
    cluster.logIn(await cluster.kafka(), third),
    "Java treats an error as final",
  );
  issuer.isDown = false;
  issuer.keys.shift();
  await clock.runFor(61_000);
  assert.deepEqual(
    [await statusOf(first, "n3"), await statusOf(third, "n3"), jobOf().state],
    [401, 200, "ok"],
  );
  issuer.keys = [];
  await clock.runFor(61_000);
  assert.deepEqual([await statusOf(third, "n3"), jobOf().state], [401, "failing"]);
});

Deno.test("A flood of bad tokens causes one request a second, and delays no valid client", async () => {
  using cluster = await setUp();
  const { ask, clock, issuer, send } = cluster;
  const startMs = clock.nowMs();
  const flood = [];
  const valid = await issuer.token();
  issuer.requests.length = 0;
  for (let i = 0; i < 200; i++) {
    flood.push(send(await issuer.token({}, { kid: `${i}` })));
    await clock.runFor(25);
  }
  assert.equal((await clock.settle(send(valid), { maxMs: 10 })).status, 200);
  assert.equal((await ask(await (await issuer.rotate()).token())).status, 200);
  assert.ok((await clock.settle(Promise.all(flood))).every(({ status }) => status === 401));
  assert.ok(issuer.requests.length <= 1 + (clock.nowMs() - startMs) / 1000);
});

Deno.test("The default quota limits each principal that has none of its own", async () => {
  using cluster = await setUp();
  const { administer, clock, issuer } = cluster;
  await cluster.grant("oidc:admin", SUPERUSER);
  await administer(({ users }) => users.put("*", { quota: { ...NO_QUOTA, connections: 1 } }));
  await administer(({ users }) =>
    users.put("oidc:big", { quota: { ...NO_QUOTA, connections: 2 } })
  );
  const admitted = [];
  for (const sub of ["a", "a", "b", "big", "big", "big"]) {
    if (
      await (await cluster.connect("n1"))(`AUTH @token ${await issuer.token({ sub })}`) === "OK"
    ) admitted.push(sub);
  }
  assert.deepEqual(admitted, ["a", "b", "big", "big"]);
  const admin = await cluster.kafka();
  const entity = [{ entityType: "user", entityName: null }];
  await cluster.logIn(admin, await issuer.token({ sub: "admin" }));
  const rate = { key: "producer_byte_rate", value: 5e6 };
  await clock.settle(
    admin.ask("AlterClientQuotas", 1, {
      entries: [{ entity, ops: [{ ...rate, remove: false }] }],
      validateOnly: false,
    }),
  );
  const { entries } = await clock.settle(
    admin.ask("DescribeClientQuotas", 1, {
      components: [{ entityType: "user", matchType: 1, match: null }],
      strict: true,
    }),
  );
  assert.deepEqual(entries, [{ entity, values: [rate] }]);
  const { users } = cluster.machines[0]!.node!.inspect().metadata;
  assert.deepEqual(users.quotaOf("oidc:big"), {
    ...NO_QUOTA,
    connections: 2,
    producerByteRate: 5e6,
  });
  assert.deepEqual(users.quotaOf("@local"), NO_QUOTA);
});

Deno.test("A session ends when the provider withdraws its token's key", async () => {
  using cluster = await setUp();
  const { clock, issuer } = cluster;
  await cluster.grant("oidc:billing");
  const thief = await cluster.connect("n1");
  const honest = await cluster.connect("n1");
  assert.equal(await thief(`AUTH @token ${await issuer.token({ lifetimeS: 1e9 })}`), "OK");
  assert.equal(await honest(`AUTH @token ${await (await issuer.rotate()).token()}`), "OK");
  assert.equal(await thief("GET t"), "EMPTY");
  issuer.keys.shift();
  await clock.runFor(61_000);
  await assert.rejects(thief("GET t"));
  assert.equal(await honest("GET t"), "EMPTY");
});

Deno.test("Strangers that hang up can't use all connections while the provider hangs", async () => {
  using cluster = await setUp();
  const { ask, clock, issuer } = cluster;
  const { http } = issuer;
  const valid = await issuer.token();
  const unknown = await issuer.token({}, { kid: "unknown" });
  await cluster.restart(0, undefined, { memoryBytes: 256 * 2 ** 20 });
  Object.assign(issuer, { http: (url: string) => sleep(clock, 3900).then(() => http(url)) });
  const request = encodeHttpRequest({
    line: "GET /v1/session",
    headers: { authorization: `Bearer ${unknown}` },
  });
  for (let round = 0; round < 22; round++) {
    await clock.settle(Promise.allSettled(Array.from({ length: 100 }, async () => {
      const connection = await connectTo(cluster, "n1");
      await connection.write(request);
      await sleep(clock, 100);
      connection.close();
    })));
  }
  assert.equal((await ask(valid)).status, 200);
});

Deno.test("An HTTP connection counts for its user's quota after its token has expired", async () => {
  using cluster = await setUp();
  const { administer, ask, clock, issuer } = cluster;
  await administer(({ users }) => users.put("*", { quota: { ...NO_QUOTA, connections: 1 } }));
  const idle = await clock.settle(connectTo(cluster, "n1"));
  const headers = { authorization: `Bearer ${await issuer.token({ lifetimeS: 3 })}` };
  await clock.settle(idle.write(encodeHttpRequest({ line: "GET /v1/session", headers })));
  await clock.runFor(15_000);
  assert.equal((await ask(await issuer.token())).status, 503);
  idle.close();
  await clock.runFor(100);
  assert.equal((await ask(await issuer.token())).status, 200);
});

Deno.test("A line stream that outlives its token gets no 401, which clients would retry", async () => {
  using cluster = await setUp();
  const { clock, issuer } = cluster;
  await cluster.grant("oidc:billing", SUPERUSER);
  const authorization = `Bearer ${await issuer.token({ lifetimeS: 3 })}`;
  const headers = { authorization, "content-type": "application/x-ndjson" };
  const request = encodeHttpRequest({
    line: "POST /v1/topics/t/messages",
    headers,
    body: "1\n2\n",
  });
  const connection = await clock.settle(connectTo(cluster, "n1"));
  const response = new Uint8Array(4096);
  for (const part of [request.slice(0, -2), request.slice(-2)]) {
    await clock.settle(connection.write(part));
    await clock.runFor(5000);
  }
  await clock.settle(connection.read(response));
  assert.match(new TextDecoder().decode(response), /^HTTP.1.1 504.*"storedLines":1/s);
});

Deno.test("Tokens of common providers log in, and their readable name grants nothing", async () => {
  using cluster = await setUp({ groupsClaim: "scope" });
  const { ask, grant, issuer } = cluster;
  const sessionOf = async (...parts: Parameters<typeof issuer.token>) =>
    JSON.stringify(await ask(await issuer.token(...parts))).replaceAll("\\", "");
  await grant("oidc:ann", SUPERUSER);
  assert.match(await sessionOf(COGNITO), /"missingGroupsClaim":"scope"/);
  assert.match(await sessionOf({ scope: "a  b" }), /"groups":\["group:oidc:a","group:oidc:b"\]/);
  assert.match(await sessionOf({ preferred_username: "ann" }), /"displayName":"ann".*"acls":\[\]/);
  assert.match(await sessionOf({ preferred_username: "", email: "a@b" }), /"displayName":"a@b"/);
  await issuer.rotate();
  assert.equal(issuer.keys.length, 2);
  assert.match(await sessionOf({}, { kid: undefined }), /"user":"oidc:/);
  assert.match(await sessionOf({ aud: "shop" }, { kid: undefined }), /audience is/);
});
