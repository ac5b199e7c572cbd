import assert from "node:assert/strict";
import { mock } from "node:test";
import { AccessControl } from "../../auth/mod.ts";
import { Passwords, UnavailableError } from "../../common/mod.ts";
import { startTestNode } from "../../../tests/helpers/test_node.ts";

const PAGE = "http://localhost:3000";
const MESSAGES = "/v1/topics/t/messages";

function senderTo(address: string) {
  return async (request: string, body: string | null, headers: Record<string, string> = {}) => {
    const [method, path] = request.split(" ") as [string, string];
    const response = await fetch(`http://${address}${path}`, {
      method,
      body,
      headers: { "content-type": "application/json", ...headers },
    });
    const { headers: found, status } = response;
    assert.equal(found.get("access-control-allow-credentials"), null);
    return {
      outcome: [status, found.get("access-control-allow-origin")],
      headers: found,
      text: await response.text(),
    };
  };
}

Deno.test("A JSON value is stored exactly as it is written", async () => {
  await using node = await startTestNode();
  const send = senderTo(node.address);
  await send("POST /v1/topics", '{"name":"t"}');
  const deep = "[".repeat(50_000) + "]".repeat(50_000);
  const values = [
    '{"id": 9007199254740993, "2":1.10,"1":"a\\"},:"}',
    "1e2",
    "false",
    deep,
    '{"base64":"YQ==","value":{}}',
  ];
  for (const value of values) {
    const fields =
      `"headers":[{"name":"value","value":"x"}], "v\\u0061lue" : ${value} ,"key":"value"`;
    await send(`POST ${MESSAGES}`, ` {${fields}}`);
    await send(`POST ${MESSAGES}`, `[{"value":{"base64":"YQ=="}},{${fields}}]`);
    await send("POST /v1/transactions", `{"messages":[{"topic":"t",${fields}}]}`);
  }
  assert.equal((await send(`POST ${MESSAGES}`, '{"value":{"base64":"?"}}')).outcome[0], 400);
  const { messages } = JSON.parse((await send(`GET ${MESSAGES}?offset=0`, null)).text);
  assert.deepEqual(
    messages.map(({ value }: { value: string }) => value),
    values.flatMap((each) => [each, "a", each, each]),
  );
});

Deno.test("No origin is allowed by default", async () => {
  await using node = await startTestNode();
  assert.deepEqual(
    (await senderTo(node.address)("GET /v1/topics", null, { origin: PAGE })).outcome,
    [200, null],
  );
});

Deno.test("A listed origin may call the API, but never with the console's cookie", async () => {
  await using node = await startTestNode({ allowedOrigins: [PAGE] });
  const send = senderTo(node.address);
  const create = async (name: string, headers: Record<string, string>) =>
    (await send("POST /v1/topics", JSON.stringify({ name }), headers)).outcome;
  assert.deepEqual(await create("a", { origin: PAGE }), [201, PAGE]);
  assert.deepEqual(await create("b", { origin: `${PAGE}1` }), [403, null]);

  const login = { name: "ann", password: "a long password" };
  const { users } = node.node.broker;
  await users.put(login.name, { password: login.password });
  await users.alterAcls(login.name, {
    add: [{ operation: "all", resource: "topic", name: "", isPrefix: true }],
  });
  const logIn = (headers = {}) => send("POST /v1/session", JSON.stringify(login), headers);
  const cookie = (await logIn()).headers.get("set-cookie")!.split(";")[0]!;
  assert.deepEqual(await create("c", { cookie }), [201, null]);
  assert.deepEqual(await create("d", { cookie, origin: PAGE }), [401, PAGE]);
  assert.deepEqual((await logIn({ origin: PAGE, "sec-fetch-site": "same-site" })).outcome, [
    403,
    null,
  ]);
  assert.deepEqual((await send("OPTIONS /v1/topics", null, { origin: PAGE })).outcome, [204, PAGE]);
  const authorization = `Basic ${btoa(`ann:${login.password}`)}`;
  assert.deepEqual(await create("e", { authorization, origin: PAGE }), [201, PAGE]);
});

Deno.test("A cookie that the node can't verify doesn't prevent a login", async () => {
  await using node = await startTestNode({ passwords: new Passwords(["sesame"]) });
  const send = senderTo(node.address);
  const headers = { cookie: `walrus-${node.address.split(":")[1]}=token` };
  const refuse = () => Promise.reject(new UnavailableError("no quorum"));
  mock.method(AccessControl.prototype, "callerWithToken", refuse);
  using _ = { [Symbol.dispose]: () => mock.restoreAll() };
  assert.equal((await send("GET /v1/session", null, headers)).outcome[0], 503);
  const login = await send("POST /v1/session", '{"name":"","password":"sesame"}', headers);
  assert.equal(login.outcome[0], 200);
});
