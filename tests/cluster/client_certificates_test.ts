import assert from "node:assert/strict";
import { TLSSocket } from "node:tls";
import { namesIn } from "../../server/auth/certificate_names.ts";
import { X509Certificate } from "node:crypto";
import { type ClientCertificateConfig, Passwords } from "../../server/common/mod.ts";
import type { Logger } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { testThatNeeds } from "../helpers/world/mod.ts";
import {
  type Certificates,
  makeCertificates,
  makeClientCertificate,
  makeSelfSigned,
} from "./certificates.ts";
import { startCommand } from "./command.ts";
import { until } from "./load.ts";

type Client = Omit<Certificates, "authority">;
const test = testThatNeeds("openssl");
const read = Deno.readTextFileSync;
const PASSWORD = `Authorization: Basic ${btoa(":sesame")}`;

/** Starts a node that trusts the CA in `folder`. The CA in `twin` has the same name. */
async function setUp(config: Partial<ClientCertificateConfig> = {}) {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const twin = await Deno.makeTempDir({ dir: folder });
  const { certificate, key } = await makeCertificates(folder);
  await makeCertificates(twin);
  const settingsOf = (...folders: string[]) => ({
    identity: { certificate: read(certificate), key: read(key) },
    authorities: [],
    clientAuthorities: folders.map((each) => read(`${each}/ca.crt`)),
  });
  const network = new RealNetwork(settingsOf(folder));
  const warnings: string[] = [];
  const logger: Logger = {
    child: () => logger,
    log: (_level, _message, fields) => {
      warnings.push(`${fields?.reason}`);
    },
  };
  const { address, node } = stack.use(
    await startTestNode(
      {
        clientCertificates: { field: "subject", isRequired: false, ...config },
        passwords: new Passwords(["sesame"]),
      },
      { dataDir: folder, logger, network },
    ),
  );
  /** Returns OpenSSL's output until the node closes the connection. */
  const open = (client: Client | null, input: string, flags: string[] = []) => {
    const identity = client ? ["-cert", client.certificate, "-key", client.key] : [];
    const args = ["s_client", "-ign_eof", "-connect", address, ...identity, ...flags];
    const child = new Deno.Command("openssl", {
      args,
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
    }).spawn();
    new Blob([input]).stream().pipeTo(child.stdin).catch(() => {});
    return child.output().then(({ stdout }) => new TextDecoder().decode(stdout));
  };
  const http = (
    client: Client | null,
    { flags = [] as string[], header = "A: b", line = "GET /v1/session" } = {},
  ) =>
    open(
      client,
      `${line} HTTP/1.1\r\nHost: ${address}\r\nConnection: close\r\n${header}\r\n\r\n`,
      flags,
    );
  const issue = (subject: string, options = {}) =>
    makeClientCertificate(`${folder}/ca`, { subject, ...options });
  const trust = (...folders: string[]) => network.replaceTls(settingsOf(...folders));
  return Object.assign(stack.move(), {
    folder,
    twin,
    node,
    network,
    open,
    http,
    issue,
    trust,
    warnings,
  });
}

test("Only a valid certificate logs in, also on a resumed session", async () => {
  await using site = await setUp();
  const { folder, http, issue, twin } = site;
  const subject = "/O=Shop Ltd/CN=billing";
  const good = await issue(subject);
  await makeSelfSigned(`${folder}/foreign`);
  const invalid: [string, Client, ...string[]][] = [
    ["forged", await makeClientCertificate(`${twin}/ca`, { subject })],
    ["foreign", await makeClientCertificate(`${folder}/foreign`, { subject })],
    ["expired", await issue(subject, { days: -1 })],
    ["self-signed", await makeSelfSigned(`${folder}/self`)],
    ["for servers", await issue(subject, { extension: "extendedKeyUsage=serverAuth" })],
    ["the CA's", { certificate: `${folder}/ca.crt`, key: `${folder}/ca.key` }],
    [
      "signed by a client",
      await makeClientCertificate(good.key.replace(/\.key$/, ""), { subject: "/CN=admin" }),
      "-cert_chain",
      good.certificate,
    ],
  ];
  for (const version of ["-tls1_2", "-tls1_3"]) {
    const save = [version, "-sess_out", `${folder}/session`];
    const resume = [version, "-sess_in", `${folder}/session`];
    assert.match(await http(good, { flags: save }), /"user":"CN=billing,O=Shop Ltd"/);
    assert.match(await http(null, { flags: resume }), /Reused.*"user":"CN=billing,O=Shop Ltd"/s);
    for (const [name, client, ...chain] of invalid) {
      assert.match(
        await http(client, { flags: [...save, ...chain] }),
        /401.*invalid client certificate/s,
        name,
      );
      assert.match(await http(null, { flags: resume }), /handshake has read 0 bytes/, name);
    }
  }
  assert.match(await site.open(invalid[0]![1], "\x04\0\0\0PING"), /ERR invalid client certificate/);
  assert.match(await http(null, { line: "GET /v1/topics" }), /HTTP.1.1 401/);
  assert.match(await http(good, { header: PASSWORD }), /"user":"@cluster"/);
  for (
    const header of [
      "Sec-Fetch-Site: cross-site",
      "Sec-Fetch-Site: same-site",
      "Origin: https://evil.test",
      "Origin: null",
      "X-Forwarded-For: 10.0.0.1",
    ]
  ) {
    assert.match(await http(good, { header }), /"user":null/, header);
  }
});

test("A required certificate is needed for all but health probes, and has no other principal's name", async () => {
  await using site = await setUp({ isRequired: true, field: "cn" });
  const { http, issue, node } = site;
  const line = "GET /v1/topics";
  assert.match(await http(null, { header: PASSWORD }), /certificate is required/);
  assert.match(await site.open(null, "\x0b\0\0\0AUTH sesame"), /certificate is required/);
  assert.match(await http(null, { line: "GET /ready" }), /HTTP.1.1 200/);
  await node.broker.users.put("carol", { password: "secret" });
  assert.match(await http(await issue("/O=Shop/CN=billing")), /"user":"billing"/);
  assert.match(await http(await issue("/DC=com/CN=Users/CN=svc")), /"user":"svc"/);
  for (
    const name of [
      "carol",
      "@cluster",
      "*",
      "anonymous",
      "group:oidc:admins",
      "a+CN=b",
      "svc/CN=Users/DC=com",
    ]
  ) {
    assert.match(await http(await issue(`/CN=${name}`), { line }), /401.*is no login/s, name);
  }
});

test("The removal of a CA ends its connections and sessions", async () => {
  await using site = await setUp();
  const { folder, http, node, trust, twin } = site;
  const session = `${folder}/session`;
  const old = await site.issue("/CN=old");
  const next = await makeClientCertificate(`${twin}/ca`, { subject: "/CN=next" });
  await node.broker.users.alterAcls("CN=old", {
    add: [{ operation: "alter", resource: "cluster", name: "", isPrefix: false }],
  });
  await http(old, { flags: ["-sess_out", session] });
  const connection = site.open(old, "\x0a\0\0\0REGISTER t");
  await until("the client has created its topic", () => node.inspect().metadata.topics.has("t"));
  trust(folder, twin);
  assert.match(await http(next), /"user":"CN=next"/);
  assert.match(await http(null, { flags: ["-sess_in", session] }), /"user":"CN=old"/);
  trust(twin);
  await connection;
  assert.match(await http(null, { flags: ["-sess_in", session] }), /handshake has read 0 bytes/);
  assert.match(await http(old), /invalid client certificate/);
});

test("A runtime that hides a resumption or an invalid chain lets nobody in", async () => {
  await using site = await setUp();
  const { prototype } = TLSSocket;
  const { isSessionReused } = prototype;
  site.defer(() => {
    prototype.isSessionReused = isSessionReused;
  });
  const hideError = function (this: TLSSocket) {
    Object.defineProperty(Reflect.get(this, "_handle"), "verifyError", {
      value: () => "",
      configurable: true,
    });
    return isSessionReused.call(this);
  };
  prototype.isSessionReused = () => false;
  const session = `${site.folder}/session`;
  await site.http(await makeSelfSigned(`${site.folder}/self`), { flags: ["-sess_out", session] });
  assert.match(
    await site.http(null, { flags: ["-sess_in", session] }),
    /handshake has read 0 bytes/,
  );
  prototype.isSessionReused = hideError;
  await assert.rejects(
    site.network.listen({ host: "127.0.0.1", port: 0 }, { isForClients: true }),
    /doesn't verify/,
  );
});

test("namesIn() returns the names as Kafka does", async () => {
  await using site = await setUp();
  const { certificate } = await site.issue(
    "/DC=org/O=Müller, Söhne \\+ Co/CN= a=b/emailAddress=a@b",
    { extension: "subjectAltName=DNS:x,URI:spiffe://shop/billing" },
  );
  const { raw } = new X509Certificate(read(certificate));
  assert.deepEqual(namesIn(raw, "subject"), [
    "1.2.840.113549.1.9.1=#1603614062,CN=\\ a\\=b,O=Müller\\, Söhne \\+ Co,DC=org",
  ]);
  assert.deepEqual(
    [namesIn(raw, "cn"), namesIn(raw, "uri")],
    [[" a=b"], ["spiffe://shop/billing"]],
  );
});

test("An unsupported certificate is refused with its reason, and the advice works", async () => {
  await using site = await setUp();
  const { folder, http, issue, trust, twin, warnings } = site;
  const policies = "certificatePolicies=critical,1.2.3.4";
  const uri = "subjectAltName=URI:spiffe://a.shop.test/billing";
  await http(await issue("/CN=billing", { extension: policies }));
  await until("the reason is logged", () => /critical extension/.test(warnings.join()));
  /**
   * Replaces the CA in `twin` with an intermediate one. Returns a function that logs its client in.
   */
  const below = async (ofAuthority: string, extension: string) => {
    const ca = await issue("/CN=Intermediate", {
      extension: `basicConstraints=CA:TRUE\n${ofAuthority}`,
    });
    await Deno.copyFile(ca.certificate, `${twin}/ca.crt`);
    await Deno.copyFile(ca.key, `${twin}/ca.key`);
    const client = await makeClientCertificate(`${twin}/ca`, { subject: "/CN=billing", extension });
    return () => http(client, { flags: ["-cert_chain", ca.certificate] });
  };
  for (
    const [kind, extension, expected] of [
      ["URI", uri, /name constraints/],
      ["DNS", uri, /"user":"CN=billing"/],
      ["DNS", `${uri}\nextendedKeyUsage=serverAuth`, /allow clientAuth/],
    ] as const
  ) {
    const logIn = await below(`nameConstraints=critical,permitted;${kind}:.shop.test`, extension);
    assert.match(await logIn(), expected);
  }
  const logIn = await below(policies, "");
  assert.match(await logIn(), /add that CA to --tls-client-ca/);
  trust(folder, twin);
  assert.match(await logIn(), /"user":"CN=billing"/);
});

test("users add locks a certificate out only with --yes", async () => {
  await using site = await setUp({ field: "cn" });
  const { folder, http, issue } = site;
  const cli = async (words: string) => {
    const run = startCommand(`cli --data-dir ${folder} ${words}`, {});
    run.child.stdin.end();
    await run.code;
    return run.text;
  };
  const client = await issue("/CN=billing");
  await Deno.writeTextFile(`${folder}/password`, "a long enough password");
  const add = `users add billing --new-password-file ${folder}/password`;
  assert.doesNotMatch(await cli("grant billing read topic t"), /doesn't exist/);
  assert.match(await cli(add), /no longer logs in.*--yes/s);
  assert.match(await http(client), /"user":"billing"/);
  await cli(`${add} --yes`);
  assert.match(await http(client), /is no login/);
});
