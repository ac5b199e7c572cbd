import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import assert from "node:assert/strict";
import { UnauthenticatedError } from "../../common/mod.ts";
import {
  idleConnection,
  testAccess,
  testBudgets,
  testGuard,
  UNLIMITED_LOGIN,
} from "../../../tests/helpers/protocols/mod.ts";
import { MemoryGate } from "../mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { makeApp, openApiOf } from "./app.ts";
import type { AppEnv } from "./common/routes.ts";

Deno.test("makeApp() generates the OpenAPI document only once for unauthenticated requests", async () => {
  const parts = {
    loadConsole: null,
    names: () => ({ ownNames: [], isLocal: false }),
  };
  const app = makeApp(fake<Parameters<typeof makeApp>[0]>(parts));
  const make = app.getOpenAPI31Document;
  let made = 0;
  app.getOpenAPI31Document = (...options) => {
    made++;
    return make(...options);
  };
  const env = {
    session: {
      client: { access: testAccess({}, { mustLogIn: true }), budgets: testBudgets(new SimClock()) },
    },
  };
  for (let i = 0; i < 3; i++) {
    const response = await app.request("/openapi.json", {}, fake<AppEnv["Bindings"]>(env));
    const text = await response.text();
    assert.equal(JSON.parse(text).openapi, "3.1.0");
    assert.equal(text.at(-1), "\n");
  }
  assert.equal(made, 1);
});

Deno.test("makeApp() allows login behind a proxy when anonymous access is enabled", async () => {
  const names = () => ({ ownNames: [], isLocal: false });
  const parts = { loadConsole: null, names };
  const app = makeApp(fake<Parameters<typeof makeApp>[0]>(parts));
  const logIn = () => Promise.reject(new UnauthenticatedError("wrong password"));
  const access = testAccess({}, { logIn });
  const client = {
    access,
    budgets: testBudgets(new SimClock()),
    guard: testGuard(new SimClock()),
    openAccess: () => access,
    login: UNLIMITED_LOGIN,
    connection: idleConnection(),
  };
  const memoryGate = { broker: <T>(inner: T) => inner };
  const env = fake<AppEnv["Bindings"]>({ session: { client, memoryGate } });
  const ask = async (path: string, body: unknown) => {
    const headers = { "content-type": "application/json", origin: "http://console.example.com" };
    const request = { method: "POST", headers, body: JSON.stringify(body) };
    const response = await app.request(`http://10.0.0.7:8080${path}`, request, env);
    return (await response.json()).code;
  };
  assert.equal(await ask("/v1/topics", { name: "t" }), "foreignOrigin");
  assert.equal(await ask("/v1/session", { name: "carol", password: "x" }), "unauthenticated");
});

Deno.test("makeApp() serves unauthenticated metrics only if configured, and only for the node's own host names", async () => {
  const access = testAccess({}, { mustLogIn: true });
  const clock = new RealClock();
  const client = {
    access,
    budgets: testBudgets(clock),
    clock,
    connection: idleConnection(),
    guard: testGuard(clock),
  };
  const env = { session: { memoryGate: new MemoryGate(client, { decompresses: true }), client } };
  const statusOf = async (host: string, hasPublicMetrics: boolean) => {
    const parts = {
      hasPublicMetrics,
      loadConsole: null,
      reports: () => ({ metrics: () => Promise.resolve([]) }),
      names: () => ({ ownNames: [], isLocal: false }),
    };
    const app = makeApp(fake<Parameters<typeof makeApp>[0]>(parts));
    const url = `http://${host}:8080/metrics`;
    return (await app.request(url, {}, fake<AppEnv["Bindings"]>(env))).status;
  };
  assert.equal(await statusOf("db1", false), 401);
  assert.equal(await statusOf("db1", true), 200);
  assert.equal(await statusOf("evil.example", true), 421);
});

Deno.test("Each operation of the OpenAPI document has its own short id", () => {
  const { paths } = openApiOf(makeApp(fake<Parameters<typeof makeApp>[0]>({ loadConsole: null })));
  const ids = Object.values(paths!).flatMap(Object.values).map(({ operationId }) => operationId);
  for (const id of ids) assert.match(id, /^[a-z][A-Za-z]{3,23}$/);
  assert.equal(new Set(ids).size, ids.length);
});

Deno.test("The OpenAPI document marks exactly the unstable routes and fields", () => {
  const { components, paths } = openApiOf(
    makeApp(fake<Parameters<typeof makeApp>[0]>({ loadConsole: null })),
  );
  const markedIn = (parent: object = {}) =>
    Object.entries(parent).filter(([, item]) => item["x-unstable"] === true).map(([name]) => name);
  for (const [path, methods] of Object.entries(paths!)) {
    const isUnstable =
      /^\/v1\/(imports|session|metrics)|\/(producers|batches|produce|poll|heartbeat|diagnostics|history|restore-points|decode|encode|schemas\/{id})$/
        .test(
          path,
        );
    assert.deepEqual(markedIn(methods), isUnstable ? Object.keys(methods) : [], path);
  }
  const fields = Object.entries(components!.schemas!).flatMap(([name, schema]) =>
    "properties" in schema ? markedIn(schema.properties).map((field) => `${name}.${field}`) : []
  );
  assert.deepEqual(fields.sort(), [
    "Cluster.backup",
    "Cluster.moves",
    "Cluster.repairs",
    "Cluster.segments",
    "Cluster.tieredStorage",
    "ClusterProblem.runbook",
    "Jobs.afterExpiry",
    "Jobs.isolated",
    "Node.lastHour",
  ]);
});
