import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { inFolder } from "../../../tests/helpers/world/mod.ts";
import { AwsSettings } from "./aws_settings.ts";
import { CredentialCache } from "./credentials.ts";

const END = "1970-01-01T01:00:00Z";
const json = (id: string) =>
  JSON.stringify({ AccessKeyId: id, SecretAccessKey: "s", Token: "t", Expiration: END });

/** Answers like STS, a container's agent and an instance's. The id of the keys says what was asked. */
async function answer(request: Request): Promise<Response> {
  const { headers, method } = request;
  const path = new URL(request.url).pathname;
  if (method === "POST") {
    const form = new URLSearchParams(await request.text());
    const proof = form.get("WebIdentityToken") ??
      /Credential=([^/]+)/.exec(headers.get("authorization")!)![1];
    return new Response(
      `<C><AccessKeyId>${form.get("RoleArn")} by ${proof}</AccessKeyId>` +
        `<SecretAccessKey>s</SecretAccessKey><Expiration>${END}</Expiration></C>`,
    );
  }
  if (path === "/agent") return new Response(json(`container ${headers.get("authorization")}`));
  if (method === "PUT" && path === "/latest/api/token") return new Response("session");
  if (headers.get("x-aws-ec2-metadata-token") !== "session") {
    return Response.json({}, { status: 401 });
  }
  return new Response(path.endsWith("credentials/") ? "node" : json(path.split("/").at(-1)!));
}

function withAws(test: (home: string, url: string) => Promise<void>): Promise<void> {
  return inFolder(async (home) => {
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, answer);
    await Deno.mkdir(`${home}/.aws`);
    await Deno.writeTextFile(`${home}/token`, "jwt\n");
    await test(home, `http://127.0.0.1:${server.addr.port}`);
  });
}

function cacheOf(variables: Record<string, string>, wallMs = () => 0): CredentialCache {
  return new CredentialCache((name) => variables[name], { wallMs });
}

Deno.test("CredentialCache looks in the order of AWS' tools", () =>
  withAws(async (home, url) => {
    const file = "[default]\r\naws_access_key_id = file # mine\r\naws_secret_access_key=s\r\n";
    await Deno.writeTextFile(`${home}/.aws/credentials`, file);
    const sources: [string, Record<string, string>][] = [
      ["node", { AWS_EC2_METADATA_SERVICE_ENDPOINT: url, AWS_ACCESS_KEY_ID: "" }],
      ["container jwt", {
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/agent`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: `${home}/token`,
      }],
      ["file", { HOME: home }],
      ["role by jwt", {
        AWS_WEB_IDENTITY_TOKEN_FILE: `${home}/token`,
        AWS_ROLE_ARN: "role",
        AWS_ENDPOINT_URL_STS: url,
      }],
      ["variable", { AWS_ACCESS_KEY_ID: "variable", AWS_SECRET_ACCESS_KEY: "s" }],
    ];
    const variables = {};
    for (const [id, more] of sources) {
      assert.equal((await cacheOf(Object.assign(variables, more)).get()).accessKeyId, id);
    }
  }));

Deno.test("CredentialCache follows a profile to its process and role", () =>
  withAws(async (home, url) => {
    await Deno.writeTextFile(
      `${home}/.aws/config`,
      `[profile tool]\ncredential_process = echo '${json("tool")}'\n` +
        `[profile backup]\nrole_arn = role\nsource_profile = tool\nregion = eu-west-1\n` +
        `endpoint_url = ${url}/\n[profile sso]\nsso_session = x\n` +
        `[profile broken]\ncredential_process = echo the-secret\n`,
    );
    const of = (profile: string) => ({ HOME: home, AWS_PROFILE: profile });
    assert.equal((await cacheOf(of("backup")).get()).accessKeyId, "role by tool");
    const settings = await AwsSettings.read((name) => of("backup")[name as "HOME"]);
    assert.deepEqual([settings.region, settings.endpoint("S3")], ["eu-west-1", url]);
    await assert.rejects(cacheOf(of("sso")).get(), { kind: "denied", message: /SSO/ });
    await assert.rejects(cacheOf(of("typo")).get(), /there is no profile typo/);
    await assert.rejects(cacheOf(of("broken")).get(), /is no JSON with [\w ]+$/);
  }));

Deno.test("CredentialCache gives up a credential_process that hangs, also if its child keeps the output", () =>
  withAws(async (home) => {
    await Deno.writeTextFile(
      `${home}/.aws/config`,
      "[default]\ncredential_process = sleep 1; true",
    );
    const { timeout } = AbortSignal;
    AbortSignal.timeout = (ms) => timeout.call(AbortSignal, ms / 100);
    const read = cacheOf({ HOME: home }).get().finally(() => AbortSignal.timeout = timeout);
    await assert.rejects(read, { kind: "denied", message: /takes too long/ });
  }));

Deno.test("CredentialCache reads again before the end, and after a refusal", () =>
  withAws(async (home, url) => {
    let nowMs = 0;
    const cache = cacheOf({
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/agent`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: `${home}/token`,
    }, () => nowMs);
    const idAt = async (minutes: number) => {
      nowMs = minutes * 60_000;
      return (await cache.get()).accessKeyId;
    };
    const first = await cache.get();
    assert.equal(await cache.replace(first), false);
    await Deno.writeTextFile(`${home}/token`, "2");
    assert.equal(await cache.replace(first), false, "only once a minute");
    nowMs = 60_000;
    assert.equal(await cache.replace(first), true);
    await Deno.writeTextFile(`${home}/token`, "3");
    assert.deepEqual([await idAt(54), await idAt(56)], ["container 2", "container 2"]);
    while (await idAt(56) !== "container 3") await sleep(5); // nobody waits for the reading
    await Deno.remove(`${home}/token`);
    assert.equal(await idAt(59), "container 3", "while they last");
    await assert.rejects(idAt(61), { kind: "denied", message: /token/ });
  }));

Deno.test("CredentialCache says what to do, and sends no token in the clear", async () => {
  const none = cacheOf({ AWS_EC2_METADATA_SERVICE_ENDPOINT: "http://127.0.0.1:2" });
  await assert.rejects(none.get(), { kind: "denied", message: /^no credentials: set AWS_ACC/ });
  const keys = { AWS_ACCESS_KEY_ID: "id\n", AWS_SECRET_ACCESS_KEY: "s" };
  assert.equal((await cacheOf(keys).get()).accessKeyId, "id");
  const wrapped = cacheOf({ ...keys, AWS_SESSION_TOKEN: "to\nken" });
  await assert.rejects(wrapped.get(), /has a line break or another odd character$/);
  const far = cacheOf({ AWS_CONTAINER_CREDENTIALS_FULL_URI: "http://127.0.0.1.example/" });
  await assert.rejects(far.get(), /needs https/);
});
