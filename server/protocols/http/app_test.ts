import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import assert from "node:assert/strict";
import { UnauthenticatedError } from "../../common/mod.ts";
import {
  idleConnection,
  testAccess,
  testBudgets,
  testGuard,
} from "../../../tests/helpers/protocols/mod.ts";
import { Admission } from "../mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { makeApp } from "./app.ts";
import type { AppEnv } from "./routes.ts";

Deno.test("makeApp() makes the OpenAPI document once, however often strangers ask for it", async () => {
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
  const env = { session: { client: { access: testAccess({}, { mustLogIn: true }) } } };
  for (let i = 0; i < 3; i++) {
    const answer = await app.request("/openapi.json", {}, fake<AppEnv["Bindings"]>(env));
    assert.equal((await answer.json()).openapi, "3.1.0");
  }
  assert.equal(made, 1);
});

Deno.test("makeApp() lets people log in behind a proxy also where everybody may do something", async () => {
  const names = () => ({ ownNames: [], isLocal: false });
  const parts = { loadConsole: null, names };
  const app = makeApp(fake<Parameters<typeof makeApp>[0]>(parts));
  const logIn = () => Promise.reject(new UnauthenticatedError("wrong password"));
  const access = testAccess({}, { logIn });
  const client = {
    access,
    guard: testGuard(new SimClock()),
    openAccess: () => access,
    awaitQuota: () => Promise.resolve(),
  };
  const env = fake<AppEnv["Bindings"]>({ session: { client } });
  const ask = async (path: string, body: unknown) => {
    const headers = { "content-type": "application/json", origin: "http://console.example.com" };
    const request = { method: "POST", headers, body: JSON.stringify(body) };
    const answer = await app.request(`http://10.0.0.7:8080${path}`, request, env);
    return (await answer.json()).code;
  };
  assert.equal(await ask("/v1/topics", { name: "t" }), "foreignOrigin");
  assert.equal(await ask("/v1/session", { name: "carol", password: "x" }), "unauthenticated");
});

Deno.test("makeApp() gives metrics without a login only if the node was started so, and not to borrowed names", async () => {
  const access = testAccess({}, { mustLogIn: true });
  const clock = new RealClock();
  const client = {
    access,
    budgets: testBudgets(clock),
    clock,
    connection: idleConnection(),
    guard: testGuard(clock),
  };
  const env = { session: { admission: new Admission(client, { decompresses: true }), client } };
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
