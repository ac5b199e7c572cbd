import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { authorize } from "../../cli/common/device_flow.ts";
import { WalrusClient } from "../../client/mod.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { OidcProvider } from "../helpers/oidc_provider.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";
import { makeCertificates, makeClientCertificate } from "./certificates.ts";
import { startCommand } from "./command.ts";
import { READY_TIMEOUT_MS, STOP_TIMEOUT_MS, until } from "./mod.ts";

const read = Deno.readTextFileSync;

/** Submits the provider's forms with these fields, as a browser would. */
async function submitForms(url: string, authority: string, fields: Record<string, string>) {
  using client = Deno.createHttpClient({ caCerts: [read(authority)] });
  const cookies = new Map<string, string>();
  for (let body: URLSearchParams | null = null;;) {
    const headers = { cookie: [...cookies.values()].join("; ") };
    const response: Response = await fetch(url, {
      body,
      client,
      headers,
      method: body ? "POST" : "GET",
      redirect: "manual",
    });
    for (const line of response.headers.getSetCookie()) {
      cookies.set(line.split("=")[0]!, line.split(";")[0]!);
    }
    const page = await response.text();
    const location = response.headers.get("location");
    const next = location ?? /<form[^>]* action="(.*?)"/.exec(page)?.[1];
    if (!next || body?.has("abort")) return;
    const hidden = [...page.matchAll(/"hidden" name="(\w+)" value="(.*?)"/g)].map((match) =>
      match.slice(1)
    );
    body = location ? null : new URLSearchParams([...hidden, ...Object.entries(fields)]);
    url = new URL(next, url).href;
  }
}

Deno.test("authorize() refuses a remote provider without TLS", async () => {
  const flow = { issuer: "http://sso.test", audience: "a", clientId: "b", scopes: "openid" };
  const deps = { authorities: undefined, clock: new RealClock(), show: () => {} };
  await assert.rejects(authorize(flow, deps), /expected an https URL/);
});

const test = testThatNeeds("openssl");

test("The CLI logs in with certificates and with single sign-on", (t) =>
  inFolder(async (folder) => {
    await using resources = new AsyncDisposableStack();
    const { authority, certificate, key } = await makeCertificates(folder);
    const sso = await makeCertificates(await Deno.makeTempDir({ dir: folder }));
    let isDisabled = false;
    let refreshes = 0;
    const provider = resources.use(
      await OidcProvider.start({
        audience: "walrus",
        tokenLifetimeSeconds: 3600,
        tls: { cert: read(sso.certificate), key: read(sso.key) },
        clients: [{
          client_id: "cli",
          token_endpoint_auth_method: "none",
          grant_types: ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"],
        }],
        features: {
          deviceFlow: { enabled: true },
          devInteractions: { enabled: true },
          revocation: { enabled: true },
        },
        configuration: {
          findAccount: (_: unknown, sub: string) =>
            isDisabled ? undefined : { accountId: sub, claims: () => ({ sub }) },
          rotateRefreshToken: () => ++refreshes > 0,
        },
      }),
    );
    const ofNode = { WALRUS_TLS_CA: authority, WALRUS_TLS_CERT: certificate, WALRUS_TLS_KEY: key };
    const environment = {
      ...ofNode,
      WALRUS_TLS_CLIENT_CA: authority,
      WALRUS_OIDC_ISSUER: provider.issuer,
      WALRUS_OIDC_AUDIENCE: "walrus",
      WALRUS_OIDC_CA: sso.authority,
      WALRUS_OIDC_CLI_CLIENT_ID: "cli",
      WALRUS_OIDC_SCOPES: "offline_access",
    };
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const dataDir = `${folder}/data`;
    const logins = `${folder}/walrus/logins`;
    const node = new LocalNode({ nodeId: 1, dataDir, raftPort, clientPort, environment });
    node.start();
    resources.defer(async () => {
      await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    });
    await node.ready({ timeoutMs: READY_TIMEOUT_MS });
    const start = (words: string) =>
      resources.adopt(
        startCommand(words, { ...ofNode, WALRUS_ADDR: node.clientAddress, XDG_STATE_HOME: folder }),
        ({ child }) => {
          child.kill("SIGKILL");
        },
      );
    const resultOf = async (run: ReturnType<typeof start>) => `${await run.code} ${run.text}`;
    const cli = (words: string) => resultOf(start(`cli --timeout 2m ${words}`));
    const bench = (flags: string) =>
      resultOf(start(`bench --seconds 1 --warm-up 0 --connections 1 --topics 1 ${flags}`.trim()));
    const logIn = async (fields = {}) => {
      const run = start(`cli --timeout 2m login --issuer-ca ${sso.authority}`);
      await until(
        "the code is shown",
        () => / code /.test(run.text) || run.child.exitCode !== null,
      );
      const page = /Open (\S+)/.exec(run.text)?.[1] ?? assert.fail(run.text);
      await submitForms(page, sso.authority, { login: "ann", password: "any", ...fields });
      return await resultOf(run);
    };
    const file = () => `${logins}/${readdirSync(logins).sort()[0]}`;
    const change = (values: object) =>
      Deno.writeTextFile(file(), JSON.stringify({ ...JSON.parse(read(file())), ...values }));
    const billing = await makeClientCertificate(`${folder}/ca`, { subject: "/CN=billing" });
    const asBilling = `--client-cert ${billing.certificate} --client-key ${billing.key}`;
    const asAnn = /^0 user +oidc:ann\nmethod +token/;
    const ended = /^1 .*has ended: run walrus cli login again/;

    await t.step("a client certificate is a login, but the node's variables are not", async () => {
      assert.match(await cli("whoami"), /^1 user +not logged in\n.*walrus cli login/);
      assert.match(await cli(`${asBilling} whoami`), /^0 user +CN=billing\nmethod +certificate/);
      const long = await makeClientCertificate(`${folder}/ca`, {
        subject: "/OU=department".repeat(20),
      });
      assert.match(
        await cli(`--client-cert ${long.certificate} --client-key ${long.key} whoami`),
        /^1 user +not logged in\nrefused +the client certificate is no login.*255 bytes/,
      );
      assert.match(await cli(`${asBilling} --client-key ${key} whoami`), /^1 .*not match the key/);
      assert.match(await cli(`--client-key ${key} whoami`), /^2 .*set together/);
      assert.match(
        await cli(`--client-cert ${sso.certificate} --client-key ${sso.key} register t`),
        /^1 .*invalid client certificate/,
      );
      await cli(`--data-dir ${dataDir} grant CN=billing alter cluster`);
      assert.match(await bench(asBilling), /^0 /);
      const identity = { certificate: read(billing.certificate), key: read(billing.key) };
      await using client = await WalrusClient.connect(node.clientAddress, {
        ...LONG_TIMEOUT,
        tls: { authority: read(authority), identity },
      });
      await client.register("t");
      await client.produce("t", ["a"]);
    });
    await t.step(
      "login needs the provider's CA and consent, and saves a private file",
      async () => {
        assert.match(await cli("login"), /^1 .*--issuer-ca/s);
        assert.match(await logIn({ abort: "yes" }), /^1 .*access_denied/s);
        assert.match(
          await logIn(),
          RegExp(`^0 Logging in at ${provider.issuer} .*as oidc:ann\n$`, "s"),
        );
        assert.equal(Deno.statSync(file()).mode! & 0o777, 0o600);
        assert.match(await cli("whoami"), asAnn);
        await cli(`--data-dir ${dataDir} grant oidc:ann alter cluster`);
        assert.match(await bench(""), /^0 /);
      },
    );
    await t.step("the login is bound to the addresses and the TLS settings", async () => {
      await Deno.writeTextFile(`${folder}/both`, read(authority) + read(sso.authority));
      for (const flag of [`--addr ${node.clientAddress},127.0.0.1:1`, `--tls-ca ${folder}/both`]) {
        assert.match(await cli(`${flag} whoami`), /not logged in/);
      }
      assert.match(await cli("--tls-ca= logout"), /^1 .*No login is saved/);
      assert.match(await cli(`${asBilling} whoami`), /CN=billing/);
    });
    await t.step("concurrent commands use each refresh token once", async () => {
      for (const round of [1, 2]) {
        await change({ refreshDueMs: 0, expiryMs: 0 });
        for (const text of await Promise.all([1, 2, 3].map(() => cli("whoami")))) {
          assert.match(text, asAnn);
        }
        assert.equal(refreshes, round);
      }
    });
    await t.step("the login survives an outage of the provider", async () => {
      await provider.stop();
      await change({ refreshDueMs: 0 });
      assert.match(await cli("whoami"), asAnn);
      await change({ expiryMs: 0 });
      assert.match(await cli("whoami"), /^1 .*Can't refresh the login/);
      await provider.listen();
      assert.match(await cli("whoami"), asAnn);
    });
    await t.step("logout also ends a copy of the login", async () => {
      await change({ refreshDueMs: 0 });
      const path = file();
      const copy = read(path);
      assert.equal(await cli("logout"), "0 OK\n");
      assert.match(await cli("whoami"), /not logged in/);
      await Deno.writeTextFile(path, copy);
      assert.match(await cli("whoami"), ended);
    });
    await t.step("the login of a disabled user ends at its next refresh", async () => {
      assert.match(await logIn(), /^0 /);
      isDisabled = true;
      await change({ refreshDueMs: 0 });
      assert.match(await cli("whoami"), ended);
    });
  }));
