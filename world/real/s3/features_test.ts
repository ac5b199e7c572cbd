import assert from "node:assert/strict";
import { makeSelfSigned } from "../../../tests/cluster/certificates.ts";
import { inFolder, testThatNeeds } from "../../../tests/helpers/world/mod.ts";
import { crc32cByTables, patternOf } from "../../../tests/helpers/world/object_store_contract.ts";
import { FakeS3, type Quirk, s3ErrorResponse } from "../../../tests/helpers/world/fake_s3.ts";
import { RealClock } from "../clock.ts";
import { S3Store } from "./store.ts";

const ONE = Uint8Array.of(1);
const WHOLE = { bytesMax: 2 ** 20 };
const SSE = "x-amz-server-side-encryption";
const SSE_KEY = "x-amz-server-side-encryption-aws-kms-key-id";

/** A clock that shortens backoffs and can jump ahead. */
class TestClock extends RealClock {
  aheadMs = 0;

  override nowMs(): number {
    return super.nowMs() + this.aheadMs;
  }

  override after(delayMs: number, task: () => void) {
    return super.after(delayMs < 10_000 ? delayMs / 100 : delayMs, task);
  }
}

function open(
  server: FakeS3,
  variables: Record<string, string> = {},
  { clock = new TestClock(), partBytes = 4 } = {},
): S3Store & AsyncDisposable {
  const environment = (name: string) => variables[name] ?? server.environment[name];
  const parts = { clock, crc32c: crc32cByTables, environment, partBytes };
  const store = new S3Store("s3://backups/prod", parts);
  return Object.assign(store, { [Symbol.asyncDispose]: () => store.close() });
}

/** Sends each kind of request, starting with a HEAD as a node does. */
async function useFully(store: S3Store): Promise<void> {
  assert.equal(await store.head("small"), null);
  await store.put("small", ONE, { isCreateOnly: true });
  await assert.rejects(store.put("small", ONE, { isCreateOnly: true }), { kind: "exists" });
  await store.put("large", patternOf(10), { isCreateOnly: true });
  await store.copy("large", "copy");
  assert.deepEqual((await store.get("copy", WHOLE)).bytes, patternOf(10));
  await store.delete("large");
  await assert.rejects(store.get("large", WHOLE), { kind: "missing" });
  await assert.rejects(store.copy("large", "other"), { kind: "missing" });
}

const hasChecksum = (headers: Headers) =>
  [...headers.keys()].some((name) => name.startsWith("x-amz-checksum"));
/** As on AWS, requests that create an object require the header, and all others must omit it. */
const requiresEncryption: Quirk = ({ headers, method, query }) => {
  const creates = query.has("uploads") || (method === "PUT" && !query.has("uploadId"));
  if (creates) return !headers.has(SSE) && s3ErrorResponse(403, "AccessDenied");
  return headers.has(SSE) && s3ErrorResponse(400, "InvalidArgument");
};

const QUIRKS: Readonly<Record<string, Quirk>> = {
  "refuses checksum headers, also in HEAD": ({ headers }) =>
    hasChecksum(headers) && s3ErrorResponse(400, "InvalidArgument", "unsupported header"),
  "refuses checksums and conditions with 501": ({ headers }) =>
    (hasChecksum(headers) || headers.has("if-none-match")) &&
    s3ErrorResponse(501, "NotImplemented"),
  "requires Content-MD5": ({ body, headers, method }) =>
    method === "PUT" && body.length > 0 && !headers.has("content-md5") &&
    s3ErrorResponse(400, "InvalidRequest", "Object Lock needs Content-MD5"),
  "responds with 403 for missing objects": ({ exists, key, method }) =>
    key !== "" && !exists && /GET|HEAD/.test(method) && s3ErrorResponse(403, "AccessDenied"),
  "requires an encryption header": requiresEncryption,
};

for (const [name, quirk] of Object.entries(QUIRKS)) {
  Deno.test(`S3Store needs no setting for an object store that ${name}`, async () => {
    await using server = new FakeS3(quirk);
    await using store = open(server);
    await useFully(store);
    const before = server.requests.length;
    await store.put("more", ONE);
    assert.equal(server.requests.length, before + 1, "it remembers what works");
  });
}

Deno.test("S3Store reports a denied object as missing only if a listing lacks it", async () => {
  await using server = new FakeS3(({ key }) => key !== "" && s3ErrorResponse(403, "AccessDenied"));
  server.objects.set("prod/a", ONE).set("prod/bb", ONE);
  await using store = open(server);
  const denied = { kind: "denied", advice: /s3:GetObject/ };
  await assert.rejects(store.head("a"), denied);
  await assert.rejects(store.get("a", WHOLE), denied);
  assert.equal(await store.head("b"), null);
  server.quirk = () => s3ErrorResponse(403, "AccessDenied");
  await assert.rejects(store.head("b"), { kind: "denied", advice: /s3:ListBucket/ });
  await assert.rejects(store.get("b", WHOLE), denied);
});

Deno.test("S3Store lists only names after `after`, even if the server returns more", async () => {
  await using server = new FakeS3();
  server.objects.set("prod/a", ONE).set("prod/b", ONE);
  await using store = open(server);
  const { objects } = await store.list("", { after: "a" });
  assert.deepEqual(objects.map(({ name }) => name), ["b"]);
});

Deno.test("S3Store never guesses a weaker encryption than the bucket's default", async () => {
  await using server = new FakeS3((request) =>
    request.query.has("encryption")
      ? s3ErrorResponse(403, "AccessDenied")
      : requiresEncryption(request)
  );
  const clock = new TestClock();
  await using store = open(server, {}, { clock });
  await assert.rejects(store.put("a", ONE), { kind: "denied", advice: /WALRUS_S3_ENCRYPTION/ });

  server.quirk = requiresEncryption;
  for (const key of ["first", "second"]) {
    server.configuration.encryption =
      `<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>${key}</KMSMasterKeyID>`;
    await store.put("a", ONE);
    const { headers } = server.requests.at(-1)!;
    assert.deepEqual([headers.get(SSE), headers.get(SSE_KEY)], ["aws:kms", key]);
    clock.aheadMs += 3_600_000;
  }
});

Deno.test("S3Store sends the KMS key with uploads, multipart uploads and copies", async () => {
  await using server = new FakeS3(requiresEncryption);
  await using store = open(server, { WALRUS_S3_KMS_KEY_ID: "alias/walrus" });
  await useFully(store);
  const sent = server.requests.filter(({ headers }) => headers.has(SSE))
    .map(({ headers, key }) => `${key} ${headers.get(SSE)} ${headers.get(SSE_KEY)}`);
  const names = ["small", "small", "large", "copy", "other"];
  assert.deepEqual(sent, names.map((name) => `prod/${name} aws:kms alias/walrus`));
});

Deno.test("S3Store sends only the headers that the settings allow", async () => {
  const cases: [Record<string, string>, string[]][] = [
    [{ WALRUS_S3_CHECKSUM: "none", WALRUS_S3_CONDITIONAL_WRITES: "off" }, []],
    [{ AWS_REQUEST_CHECKSUM_CALCULATION: "WHEN_REQUIRED" }, ["content-md5", "if-none-match"]],
    [{ AWS_RESPONSE_CHECKSUM_VALIDATION: "when_required" }, ["crc32c", "if-none-match"]],
    [{ WALRUS_S3_ENCRYPTION: "AES256" }, ["crc32c", "checksum-mode", "if-none-match", SSE]],
  ];
  for (const [variables, expected] of cases) {
    await using server = new FakeS3();
    await using store = open(server, variables);
    await useFully(store);
    const names = server.requests.flatMap(({ headers }) => [...headers.keys()]);
    const sent = ["content-md5", "crc32c", "checksum-mode", "if-none-match", SSE]
      .filter((end) => names.some((name) => name.endsWith(end)));
    assert.deepEqual(sent, expected);
  }
});

Deno.test("S3Store keeps its checksum algorithm after an unrelated rejection", async () => {
  await using server = new FakeS3(({ key }) =>
    key === "prod/a" && s3ErrorResponse(400, "InvalidRequest")
  );
  await using store = open(server);
  await assert.rejects(store.put("a", ONE));
  await store.put("b", ONE);
  assert.ok(hasChecksum(server.requests.at(-1)!.headers));
});

Deno.test("S3Store names the setting or permission that caused a rejection", async () => {
  const cases: [Response, RegExp, Record<string, string>?][] = [
    [s3ErrorResponse(403, "SecondLevelDomainForbidden"), /WALRUS_S3_ADDRESSING_STYLE=virtual/],
    [s3ErrorResponse(400, "InvalidRequest", "needs Content-MD5"), /Set WALRUS_S3_CHECKSUM/],
    [s3ErrorResponse(400, "KMS.NotFoundException"), /WALRUS_S3_KMS_KEY_ID/],
    [s3ErrorResponse(403, "AccessDenied"), /s3:PutObject.*WALRUS_S3_ENCRYPTION/],
    [s3ErrorResponse(403, "InvalidAccessKeyId"), /access key/],
    [new Response("<html>", { status: 413 }), /16 MiB/],
    [new Response("<html>", { status: 403 }), /NO_PROXY/, { https_proxy: "http://proxy" }],
  ];
  for (const [response, advice, variables] of cases) {
    await using server = new FakeS3(() => response.clone());
    await using store = open(server, variables);
    await assert.rejects(store.put("a", ONE), { advice });
  }
});

Deno.test("S3Store uses virtual-hosted-style addressing for an endpoint if configured", async () => {
  await using server = new FakeS3(({ isVirtual }) =>
    !isVirtual && s3ErrorResponse(403, "Forbidden")
  );
  await using store = open(server, {
    AWS_ENDPOINT_URL_S3: `http://localhost:${server.port}`,
    WALRUS_S3_ADDRESSING_STYLE: "virtual",
  });
  await useFully(store);
});

testThatNeeds("openssl")(
  "S3Store trusts a self-signed certificate only through AWS_CA_BUNDLE",
  () =>
    inFolder(async (folder) => {
      const own = await makeSelfSigned(`${folder}/own`);
      const other = await makeSelfSigned(`${folder}/other`);
      const [cert, key] = [own.certificate, own.key].map((path) => Deno.readTextFileSync(path));
      await using server = new FakeS3(undefined, { cert: cert!, key: key! });
      const refused = [
        {},
        { AWS_CA_BUNDLE: other.certificate },
        { AWS_CA_BUNDLE: own.certificate, AWS_ENDPOINT_URL_S3: `https://localhost:${server.port}` },
      ];
      for (const variables of refused) {
        await using store = open(server, variables);
        await assert.rejects(store.put("a", ONE), { advice: /certificate/ });
      }
      assert.deepEqual(server.requests, []);

      const trusted = { AWS_CA_BUNDLE: own.certificate };
      await using store = open(server, trusted);
      await useFully(store);
      server.clientPorts.clear();
      for (let n = 0; n < 10; n++) await store.delete("a");
      assert.ok(server.clientPorts.size < 5, "it reuses connections");
      await using whole = open(server, trusted, { partBytes: 2 ** 20 });
      await whole.put("chunks", patternOf(700_000));
      assert.deepEqual((await whole.get("chunks", WHOLE)).bytes, patternOf(700_000));
    }),
);

Deno.test("S3Store.review() reports configuration that retains deleted data", async () => {
  await using server = new FakeS3();
  await using store = open(server);
  const problems = async () =>
    (await store.review("scratch")).filter(({ status }) => status !== "ok")
      .map(({ status, text }) => `${status} ${text}`).join("\n");
  const rule = (prefix: string, actions: string) =>
    `<Rule><ID>r</ID><Status>Enabled</Status><Prefix>${prefix}</Prefix>${actions}</Rule>`;
  const abort = "<AbortIncompleteMultipartUpload></AbortIncompleteMultipartUpload>";
  const expire = (more = "") =>
    `<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>${more}</NoncurrentVersionExpiration>`;
  assert.match(await problems(), /^warn no lifecycle rule aborts incomplete[^\n]*$/);

  server.configuration.versioning = "<Status>Enabled</Status>";
  const keepsOne = expire("<NewerNoncurrentVersions>1</NewerNoncurrentVersions>");
  for (
    const useless of ["", rule("logs/", expire()), rule("prod/a", expire()), rule("", keepsOne)]
  ) {
    server.configuration.lifecycle = rule("", abort) + useless;
    assert.match(await problems(), /^warn versioning retains deleted data[^\n]*$/);
  }
  server.configuration.lifecycle = rule("prod/", abort + expire());
  assert.equal(await problems(), "");

  const kept = server.configuration.lifecycle;
  const ofGoogle = (condition: string) =>
    `${kept}<Rule><Action><Delete/></Action><Condition><Age>9</Age>${condition}</Condition></Rule>`;
  server.configuration.lifecycle = ofGoogle("");
  assert.match(await problems(), /^fail .* deletes objects$/);
  server.configuration.lifecycle = ofGoogle("<IsLive>false</IsLive>");
  assert.equal(await problems(), "");

  server.configuration.lifecycle += rule("", "<Expiration><Days>30</Days></Expiration>");
  server.configuration["object-lock"] = "<DefaultRetention><Years>2</Years></DefaultRetention>";
  assert.match(
    await problems(),
    /^fail .* deletes objects after 30 days\nwarn Object Lock .* 2 years/,
  );
  server.quirk = ({ key, method }) =>
    (key === "" || method === "DELETE") && s3ErrorResponse(403, "AccessDenied");
  assert.match(await problems(), /^warn abort a multipart[^]*not checked: versioning/);
  server.quirk = ({ query }) => query.has("versioning") && s3ErrorResponse(429, "TooManyRequests");
  await assert.rejects(store.review("scratch"), /429/, "it must not report that versioning is off");
});

Deno.test("S3Store.deleteVersions() deletes nothing outside its prefix", async () => {
  await using server = new FakeS3(({ method }) => {
    if (method === "DELETE") server.configuration.versions = "";
    return undefined;
  });
  server.configuration.versions = ["prod/test/a", "prod/tests/a", "prod/test/../a", "prod/a"]
    .map((key) => `<Version><Key>${key}</Key><VersionId>v1</VersionId></Version>`).join("");
  await using store = open(server);
  await store.deleteVersions("test");
  const deleted = server.requests.filter(({ method }) => method === "DELETE");
  assert.deepEqual(deleted.map(({ key, query }) => `${key}?${query}`), [
    "prod/test/a?versionId=v1",
  ]);
});

/** A server with 40 objects, and their names. */
function serverWithObjects(quirk?: Quirk): { server: FakeS3; names: string[] } {
  const server = new FakeS3(quirk);
  const names = Array.from({ length: 40 }, (_, n) => `a&<${n}`);
  for (const name of names) server.objects.set(`prod/${name}`, ONE);
  return { server, names };
}

const countOf = ({ requests }: FakeS3, wanted: string) =>
  requests.filter(({ method }) => method === wanted).length;

Deno.test("S3Store.deleteMany() sends one request, with a checksum regardless of the setting", async () => {
  const { names, server } = serverWithObjects();
  await using _ = server;
  await using store = open(server, { WALRUS_S3_CHECKSUM: "none" });
  await store.deleteMany(names);
  assert.deepEqual([server.objects.size, server.requests.length], [0, 1]);
});

Deno.test("S3Store.deleteMany() deletes each key that the response doesn't confirm", async () => {
  const result = "<DeleteResult><Deleted><Key>prod/a&amp;&lt;0</Key></Deleted>" +
    "<Error><Key>prod/a&amp;&lt;1</Key><Code>InternalError</Code></Error></DeleteResult>";
  const { names, server } = serverWithObjects(({ query }) =>
    query.has("delete") && new Response(result)
  );
  await using _ = server;
  await using store = open(server);
  await store.deleteMany(names);
  assert.deepEqual([[...server.objects.keys()], countOf(server, "POST")], [["prod/a&<0"], 1]);
  server.quirk = ({ query }) =>
    query.has("delete") ? new Response(result) : s3ErrorResponse(403, "AccessDenied");
  await assert.rejects(store.deleteMany(names), { kind: "denied", advice: /s3:DeleteObject/ });
});

Deno.test("S3Store.deleteMany() works without DeleteObjects, and review() reports that", async () => {
  const { names, server } = serverWithObjects(({ query }) =>
    query.has("delete") && s3ErrorResponse(501, "NotImplemented")
  );
  await using _ = server;
  const clock = new TestClock();
  await using store = open(server, {}, { clock });
  await store.deleteMany(names.slice(0, 20));
  await store.deleteMany(names.slice(20));
  assert.deepEqual([server.objects.size, countOf(server, "POST")], [0, 1]);
  clock.aheadMs = 3_600_000;
  await store.deleteMany(names.slice(0, 2));
  assert.equal(countOf(server, "POST"), 2, "it tries again later");
  const finding = (await store.review("scratch")).find(({ text }) =>
    text.startsWith("delete multiple")
  );
  assert.deepEqual([finding?.status, server.objects.size], ["warn", 0]);
});

Deno.test("S3Store.deleteMany() does not fall back to single requests on an overloaded server", async () => {
  const { names, server } = serverWithObjects(() => s3ErrorResponse(503, "SlowDown"));
  await using _ = server;
  await using store = open(server);
  await assert.rejects(store.deleteMany(names), { kind: "unavailable" });
  assert.equal(countOf(server, "DELETE"), 0);
});
