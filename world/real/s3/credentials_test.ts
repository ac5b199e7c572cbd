import assert from "node:assert/strict";
import { inFolder } from "../../../tests/helpers/world/mod.ts";
import { SimClock } from "../../../tests/sim/world/clock.ts";
import type { ObjectStoreError } from "../../object_store.ts";
import { CredentialSource } from "./credentials.ts";
import { Transport } from "../http_transport.ts";

const END = "2100-01-01T00:00:00Z";
const LISTEN = { hostname: "127.0.0.1", port: 0, onListen() {} };
const json = (id: string) =>
  JSON.stringify({
    Version: 1,
    AccessKeyId: id,
    SecretAccessKey: "s",
    Token: "t",
    Expiration: END,
  });

/**
 * Emulates STS, the container agent and the instance metadata service. The key id identifies the
 * request.
 */
async function respond(request: Request): Promise<Response> {
  const { headers, method } = request;
  const path = new URL(request.url).pathname;
  if (method === "POST") {
    const form = new URLSearchParams(await request.text());
    const action = form.get("Action");
    const proof = form.get("WebIdentityToken") ??
      /Credential=([^/]+)/.exec(headers.get("authorization")!)![1];
    return new Response(
      `<${action}Response><${action}Result><Credentials>` +
        `<AccessKeyId>${form.get("RoleArn")} by ${proof}</AccessKeyId>` +
        `<SecretAccessKey>s</SecretAccessKey><Expiration>${END}</Expiration>` +
        `</Credentials></${action}Result></${action}Response>`,
    );
  }
  if (path === "/agent") return new Response(json(`container ${headers.get("authorization")}`));
  if (path === "/broken") return new Response("hunter2");
  if (method === "PUT") return new Response("session");
  return new Response(path.endsWith("credentials/") ? "instance" : json(path.split("/").at(-1)!));
}

/**
 * The SDK reads the process environment, so each lookup with different variables runs in this child
 * process.
 */
const CHILD = `
import os from "node:os";
os.homedir = () => null; // as for a user id that /etc/passwd lacks
const { CredentialSource } = await import("${import.meta.resolve("./credentials.ts")}");
const { Transport } = await import("${import.meta.resolve("../http_transport.ts")}");
const { RealClock } = await import("${import.meta.resolve("../clock.ts")}");
for (const variables of JSON.parse(Deno.args[0])) {
  for (const [name, value] of Object.entries(variables)) Deno.env.set(name, value);
  const parts = { environment: (name) => Deno.env.get(name), clock: new RealClock(), region: "us-east-1" };
  const source = new CredentialSource({ ...parts, transport: new Transport() });
  console.log(await source.get().then((found) => found.accessKeyId, (error) => error.message));
  for (const name of Object.keys(variables)) Deno.env.delete(name);
}
Deno.exit();`;

/**
 * Returns the key's id or the error for each set of variables. `shared` is set before the process
 * starts.
 */
async function lookUp(
  cases: Record<string, string>[],
  shared: Record<string, string>,
): Promise<string[]> {
  const inherited = Object.entries(Deno.env.toObject())
    .filter(([name]) => !/^AWS_|_PROXY$/i.test(name));
  const { stderr, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "-q", CHILD, JSON.stringify(cases)],
    clearEnv: true,
    env: { ...Object.fromEntries(inherited), ...shared },
  }).output();
  assert.equal(new TextDecoder().decode(stderr), "");
  return new TextDecoder().decode(stdout).trimEnd().split("\n");
}

Deno.test("CredentialSource finds each source, and uses the proxy only for STS", () =>
  inFolder(async (folder) => {
    await using aws = Deno.serve(LISTEN, respond);
    const proxied = new Set<string>();
    await using proxy = Deno.serve(LISTEN, (request) => {
      proxied.add(new URL(request.url).host);
      return respond(request);
    });
    const url = `http://127.0.0.1:${aws.addr.port}`;
    const token = `${folder}/token`;
    await Deno.writeTextFile(token, "jwt");
    await Deno.writeTextFile(
      `${folder}/config`,
      `[profile tool]\ncredential_process = echo '${json("tool")}'
[profile role]\nrole_arn = role\nsource_profile = tool
[profile broken]\ncredential_process = echo hunter2; echo hunter2 >&2; exit 1\n`,
    );
    const noInstance = { AWS_EC2_METADATA_DISABLED: "true" };
    const cases: [string, Record<string, string>][] = [
      ["instance", { AWS_EC2_METADATA_SERVICE_ENDPOINT: url }],
      ["container jwt", {
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/agent`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: token,
      }],
      ["role by jwt", { AWS_WEB_IDENTITY_TOKEN_FILE: token, AWS_ROLE_ARN: "role" }],
      ["role by tool", { AWS_PROFILE: "role" }],
      ["key", { AWS_ACCESS_KEY_ID: "key\n", AWS_SECRET_ACCESS_KEY: "s", AWS_PROFILE: "tool" }],
      ["no credentials: none were found", noInstance],
      ["no credentials: profile typo was not found", { AWS_PROFILE: "typo" }],
      ["no credentials: credential_process of profile broken failed", {
        ...noInstance,
        AWS_PROFILE: "broken",
      }],
      ["no credentials: the lookup via AWS_CONTAINER_CREDENTIALS_FULL_URI failed", {
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/broken`,
      }],
    ];
    const found = await lookUp(cases.map(([, variables]) => variables), {
      AWS_CONFIG_FILE: `${folder}/config`,
      AWS_SHARED_CREDENTIALS_FILE: `${folder}/none`,
      AWS_ENDPOINT_URL_STS: "http://sts.invalid",
      HTTP_PROXY: `http://127.0.0.1:${proxy.addr.port}`,
    });
    assert.deepEqual(found, cases.map(([expected]) => expected));
    assert.deepEqual([...proxied], ["sts.invalid"]);
  }));

Deno.test("CredentialSource works for a user without a home directory", () =>
  inFolder(async (folder) => {
    await using aws = Deno.serve(LISTEN, respond);
    await Deno.writeTextFile(`${folder}/token`, "jwt");
    const found = await lookUp([{ HOME: "" }], {
      AWS_WEB_IDENTITY_TOKEN_FILE: `${folder}/token`,
      AWS_ROLE_ARN: "role",
      AWS_ENDPOINT_URL_STS: `http://127.0.0.1:${aws.addr.port}`,
    });
    assert.deepEqual(found, ["role by jwt"]);
  }));

function sourceOf(variables: Record<string, string>, clock = new SimClock()) {
  const transport = new Transport(undefined);
  const environment = (name: string) => variables[name];
  const source = new CredentialSource({ clock, environment, region: "us-east-1", transport });
  return Object.assign(source, { [Symbol.dispose]: () => transport.close() });
}

Deno.test("CredentialSource repeats the lookup after a failure or a rejection", () =>
  inFolder(async (folder) => {
    let nowMs = 0;
    const clock = Object.assign(new SimClock(), { nowMs: () => nowMs });
    const path = `${folder}/keys`;
    using source = sourceOf({ AWS_SHARED_CREDENTIALS_FILE: path, AWS_PROFILE: "p" }, clock);
    const rotate = (id: string) =>
      Deno.writeTextFile(path, `[p]\naws_access_key_id=${id}\naws_secret_access_key=s\n`);
    await assert.rejects(source.get(), { kind: "denied", advice: /AWS_PROFILE/ });
    await rotate("first");
    await assert.rejects(source.get(), { kind: "denied" }, "the backoff hasn't ended");
    nowMs = 5000;
    const first = await source.get();
    assert.equal(await source.replace(first), false);
    await rotate("second");
    assert.equal(await source.replace(first), false, "only once a minute");
    nowMs += 60_000;
    assert.equal(await source.replace(first), true);
    await Deno.remove(path);
    nowMs += 60_000;
    assert.equal(await source.replace(await source.get()), false);
    assert.equal((await source.get()).accessKeyId, "second", "a failed lookup keeps the old keys");
  }));

Deno.test("CredentialSource times out a hung credential_process", () =>
  inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/config`, "[profile p]\ncredential_process = read line\n");
    const clock = new SimClock();
    clock.after = (_, task) => {
      queueMicrotask(task);
      return { cancel() {} };
    };
    using source = sourceOf({ AWS_CONFIG_FILE: `${folder}/config`, AWS_PROFILE: "p" }, clock);
    await assert.rejects(source.get(), { kind: "denied", message: /timed out/ });
  }));

Deno.test("CredentialSource does not leak a session token that is invalid in a header", async () => {
  const keys = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "s" };
  using source = sourceOf({ ...keys, AWS_SESSION_TOKEN: "hunter2\nmore" });
  await assert.rejects(
    source.get(),
    ({ message }: ObjectStoreError) => /line break/.test(message) && !/hunter2/.test(message),
  );
});
