import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { makeCertificates } from "../../../tests/cluster/certificates.ts";
import {
  inFolder,
  s3Environment,
  skippable,
  startS3Server,
  testThatNeeds,
  whyNoS3Server,
} from "../../../tests/helpers/world/mod.ts";
import {
  checkObjectStore,
  crc32cByTables,
  patternOf,
} from "../../../tests/helpers/world/object_store_contract.ts";
import type { Clock } from "../../clock.ts";
import { RealClock } from "../clock.ts";
import { S3Store } from "./store.ts";

const MIB = 1024 * 1024;
const ONE = new Uint8Array([1]);

/** A clock that shortens backoffs and can be skewed. */
class HastyClock extends RealClock {
  aheadMs = 0;
  /** Fires the latest response timeout. */
  endLimit = () => {};

  override wallMs(): number {
    return super.wallMs() + this.aheadMs;
  }

  override after(delayMs: number, task: () => void) {
    if (delayMs < 10_000) return super.after(delayMs / 100, task);
    this.endLimit = task;
    return super.after(delayMs, task);
  }
}

function open(
  variables: Record<string, string>,
  { clock = new HastyClock() as Clock, partBytes = 5 * MIB, url = "s3://backups/prod/a" } = {},
): S3Store & AsyncDisposable {
  const environment = (name: string) => variables[name];
  const store = new S3Store(url, { clock, crc32c: crc32cByTables, environment, partBytes });
  return Object.assign(store, { [Symbol.asyncDispose]: () => store.close() });
}

for (const name of ["gofakes3", "versitygw"] as const) {
  Deno.test({
    ...skippable(`S3Store is an ObjectStore with ${name}`, whyNoS3Server(name)),
    async fn(t) {
      await using server = await startS3Server(name);
      await using store = open(server.environment);
      const isStrict = name === "versitygw";
      const has = { largeBytes: 11 * MIB, hasChecksums: isStrict, replacesLarge: !isStrict };
      await checkObjectStore(t, store, has);
      assert.deepEqual(await store.lifecycleRules(""), []);

      await using mistyped = open(server.environment, { url: "s3://bakcups" });
      await assert.rejects(mistyped.head("a"), { kind: "noBucket" });
      await assert.rejects(mistyped.put("a", ONE), { kind: "noBucket" });
      await assert.rejects(mistyped.nowMs(), { kind: "noBucket" });
    },
  });
}

Deno.test({
  ...skippable("S3Store signs for the server's time and region", whyNoS3Server("versitygw")),
  async fn() {
    await using server = await startS3Server("versitygw");
    const clock = Object.assign(new HastyClock(), { aheadMs: 3_600_000 });
    await using store = open({ ...server.environment, AWS_REGION: "eu-west-1" }, { clock });
    await store.put("a", ONE);
    clock.aheadMs = -3_600_000;
    assert.equal((await store.head("a"))?.lengthBytes, 1);
    assert.ok(Math.abs(await store.nowMs() - Date.now()) < 60_000);

    await using wrong = open({ ...server.environment, AWS_SECRET_ACCESS_KEY: "guessed" });
    await assert.rejects(wrong.head("a"), { kind: "denied", message: /SignatureDoesNotMatch/ });
  },
});

type Answer = (request: Request) => Response | Promise<Response>;

/** A server that returns these responses in order, and a store that uses it. */
function scripted(answers: Answer[], options: Parameters<typeof open>[1] = {}) {
  const requests: Request[] = [];
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { headers, method, url } = request;
    requests.push(new Request(url, { headers, method }));
    await request.bytes();
    return await (answers.shift() ?? errorResponse(400, "NotInTheScript"))(request);
  });
  const store = open(s3Environment(`http://127.0.0.1:${server.addr.port}`), options);
  const dispose = async () => {
    await store.close();
    await server.shutdown();
    assert.equal(answers.length, 0, "answers that nobody has asked for");
  };
  return { requests, store, [Symbol.asyncDispose]: dispose };
}

const good = (body = "", init: ResponseInit = {}): Answer => () => new Response(body, init);
function errorResponse(status: number, code: string, message = ""): Answer {
  return good(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`, { status });
}
const page = (xml: string) => good(`<ListBucketResult xmlns="x">${xml}</ListBucketResult>`);
const sized = (length: number, headers = {}) => good("x".repeat(length), { headers });
const BEGUN = good("<R><UploadId>id</UploadId></R>");

Deno.test("S3Store retries transient failures, and fails after four attempts", async () => {
  const busy = errorResponse(503, "SlowDown");
  await using s3 = scripted([
    busy,
    errorResponse(409, "ConditionalRequestConflict"),
    errorResponse(400, "BadDigest"),
    good(),
    busy,
    busy,
    busy,
    busy,
    errorResponse(403, "AccessDenied", "Ask &quot;them&#34;"),
  ]);
  await s3.store.put("a", ONE);
  await assert.rejects(s3.store.put("a", ONE), { kind: "unavailable", message: /503 SlowDown/ });
  await assert.rejects(s3.store.put("a", ONE), {
    kind: "denied",
    message: 'PUT s3://backups/prod/a/a: 403 AccessDenied Ask "them"',
  });
});

Deno.test("S3Store retries after a timeout and after a truncated body", async () => {
  const clock = new HastyClock();
  const never = Promise.withResolvers<void>();
  const cut = () => {
    const body = new ReadableStream({
      start: (stream) => stream.enqueue(ONE),
      pull: (stream) => stream.close(),
    });
    return new Response(body, { headers: { "content-length": "5" } });
  };
  const silent = async () => {
    clock.endLimit();
    await never.promise;
    return new Response();
  };
  await using s3 = scripted([silent, cut, sized(5)], { clock });
  assert.equal(
    (await s3.store.get("a", { bytesMax: 2 ** 26 }).finally(never.resolve)).bytes.length,
    5,
  );
});

Deno.test("S3Store waits for a slow body while it progresses, and reuses the connection", async () => {
  const clock = new HastyClock();
  const bytes = patternOf(MIB);
  const ports = new Set<number>();
  const listen = { hostname: "127.0.0.1", port: 0, onListen() {} };
  await using server = Deno.serve(listen, (_, { remoteAddr }) => {
    ports.add(remoteAddr.port);
    async function* slowly() {
      const before = clock.endLimit;
      yield bytes.slice(0, 1000);
      while (clock.endLimit === before) await sleep(5);
      const afterHead = clock.endLimit;
      yield bytes.slice(1000, 2000);
      while (clock.endLimit === afterHead) await sleep(5); // the timeout restarts
      yield bytes.slice(2000);
    }
    const headers = { "content-length": `${MIB}` };
    return new Response(ReadableStream.from(slowly()), { headers });
  });
  await using store = open(s3Environment(`http://127.0.0.1:${server.addr.port}`), { clock });
  for (let n = 0; n < 4; n++) {
    assert.deepEqual((await store.get("a", { bytesMax: 2 ** 26 })).bytes, bytes);
  }
  assert.ok(ports.size < 4);
});

Deno.test("S3Store fails if the server responds before a large body is sent", async () => {
  const listen = { hostname: "127.0.0.1", port: 0, onListen() {} };
  await using server = Deno.serve(listen, errorResponse(403, "AccessDenied"));
  await using store = open(s3Environment(`http://127.0.0.1:${server.addr.port}`));
  // The connection may close first.
  await assert.rejects(store.put("a", new Uint8Array(4 * MIB)), { name: "ObjectStoreError" });
});

testThatNeeds("openssl")(
  "S3Store trusts the CA in AWS_CA_BUNDLE, and no unknown one",
  () =>
    inFolder(async (folder) => {
      const files = await makeCertificates(folder);
      const [cert, key] = [files.certificate, files.key].map((path) => Deno.readTextFileSync(path));
      const listen = { hostname: "127.0.0.1", port: 0, onListen() {}, cert: cert!, key: key! };
      await using server = Deno.serve(listen, (request) => new Response(request.body));
      const variables = s3Environment(`https://127.0.0.1:${server.addr.port}`);
      await using trusting = open({ ...variables, AWS_CA_BUNDLE: files.authority });
      await trusting.put("a", ONE);
      await using other = open(variables);
      await assert.rejects(other.put("a", ONE), /certificate/);
    }),
);

Deno.test("S3Store resolves a bucket's AWS endpoint, even in another region", async () => {
  const urls: string[] = [];
  const realFetch = globalThis.fetch;
  globalThis.fetch = (url) => {
    const status = urls.push(`${url}`) === 1 ? 301 : 200;
    const headers = { "x-amz-bucket-region": "eu-west-1" };
    return Promise.resolve(new Response("", { status, headers }));
  };
  try {
    for (const url of ["s3://backups/prod", "s3://my.backups"]) {
      await using store = open(s3Environment(""), { url });
      await store.get("$a", { bytesMax: 2 ** 26 });
    }
    const variants = { AWS_USE_FIPS_ENDPOINT: "true", AWS_USE_DUALSTACK_ENDPOINT: "true" };
    await using store = open({ ...s3Environment(""), ...variants }, { url: "s3://backups" });
    await store.get("a", { bytesMax: 2 ** 26 });
  } finally {
    globalThis.fetch = realFetch;
  }
  assert.deepEqual(urls, [
    "https://backups.s3.us-east-1.amazonaws.com/prod/%24a",
    "https://backups.s3.eu-west-1.amazonaws.com/prod/%24a",
    "https://s3.us-east-1.amazonaws.com/my.backups/%24a",
    "https://backups.s3-fips.dualstack.us-east-1.amazonaws.com/a",
  ]);
});

Deno.test("S3Store names the unreachable host in its error", async () => {
  await using store = open(s3Environment("http://127.0.0.1:2"));
  await assert.rejects(store.get("a", { bytesMax: 2 ** 26 }), {
    kind: "unavailable",
    message: /^GET s3:\/\/backups\/prod\/a\/a: 127.0.0.1:2: .{0,30}Connection refused/,
  });
});

Deno.test("S3Store does not treat status 200 as proof of success (rule 11)", async () => {
  const failed = errorResponse(200, "InvalidPart");
  await using s3 = scripted([
    BEGUN,
    good(),
    good(),
    failed,
    good(),
    BEGUN,
    good(),
    good(),
    good("  "),
    sized(2),
    good(),
    failed,
    good("  "),
    sized(3),
    sized(2),
  ], { partBytes: 2 });
  await assert.rejects(s3.store.put("a", new Uint8Array(3)), /200 InvalidPart/);
  assert.match(`${s3.requests[4]!.method} ${s3.requests[4]!.url}`, /^DELETE .*uploadId=id$/);
  await assert.rejects(s3.store.put("a", new Uint8Array(3)), /does not match the uploaded data/);
  await assert.rejects(s3.store.copy("a", "b"), /200 InvalidPart/);
  await assert.rejects(s3.store.copy("a", "b"), /is incomplete/);
});

Deno.test("S3Store omits the headers that a server rejects", async () => {
  await using s3 = scripted([
    errorResponse(501, "NotImplemented", "Header 'x-amz-checksum-crc32c' not implemented"),
    errorResponse(501, "NotImplemented", "A header implies what is not implemented"),
    good("", { status: 404 }),
    page(""),
    good(),
    sized(1),
  ]);
  await s3.store.put("a", ONE, { isCreateOnly: true });
  const names = ["x-amz-checksum-crc32c", "content-md5", "if-none-match"];
  const sent = s3.requests.filter(({ method }) => method === "PUT")
    .map(({ headers }) => names.map((name) => headers.get(name)));
  const md5 = "VaVACK0bpYmqIQ0mKcHfQQ==";
  assert.deepEqual(sent, [["oBbQUg==", null, "*"], [null, md5, "*"], [null, md5, null]]);
  await assert.rejects(s3.store.put("a", ONE, { isCreateOnly: true }), { kind: "exists" });
});

Deno.test("S3Store returns exactly the requested range of a response", async () => {
  const part = good("12", { status: 206, headers: { "content-range": "bytes 1-2/10" } });
  await using s3 = scripted([good("0123456789"), part]);
  const range = { start: 1, length: 3 };
  const bytes = new TextEncoder().encode("123");
  assert.deepEqual(await s3.store.get("a", range), { bytes, lengthBytes: 10 });
  await assert.rejects(s3.store.get("a", range), /does not match the requested range/);
});

Deno.test("S3Store continues after an empty page, and accepts only valid S3 listings", async () => {
  const more = "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>";
  const object = "<Key>prod/a/b</Key><Size>3</Size><StorageClass>GLACIER</StorageClass>" +
    "<LastModified>1970-01-01T00:00:01.000Z</LastModified>";
  await using s3 = scripted([
    page(`${more}<Contents><Key>prod/a/</Key></Contents>`),
    page(`<Contents>${object}</Contents>`),
    good("<html>Welcome</html>"),
  ]);
  assert.deepEqual(await s3.store.list(""), {
    objects: [{ name: "b", lengthBytes: 3, modifiedMs: 1000, isArchived: true }],
    hasMore: false,
  });
  assert.match(s3.requests[1]!.url, /continuation-token=t/);
  await assert.rejects(s3.store.list(""), /did not return a valid S3 response/);
});

Deno.test("S3Store detects archived objects", async () => {
  const inClass = (name: string, more = {}) => sized(1, { "x-amz-storage-class": name, ...more });
  await using s3 = scripted([
    inClass("DEEP_ARCHIVE"),
    inClass("GLACIER_IR"),
    inClass("GLACIER", { "x-amz-restore": 'ongoing-request="false"' }),
    inClass("INTELLIGENT_TIERING", { "x-amz-archive-status": "ARCHIVE_ACCESS" }),
    errorResponse(403, "InvalidObjectState"),
  ]);
  for (const is of [true, false, false, true]) {
    assert.equal((await s3.store.head("a"))!.isArchived, is);
  }
  await assert.rejects(s3.store.get("a", { bytesMax: 2 ** 26 }), { kind: "archived" });
});

Deno.test("S3Store reports the lifecycle rules that delete or archive its objects", async () => {
  const expire = "<Expiration><Days>30</Days></Expiration>";
  const move = (to: string) =>
    `<Transition><Days>7</Days><StorageClass>${to}</StorageClass></Transition>`;
  const rules = Object.entries({
    all: `<Filter/>${expire}`,
    inside: `<Filter><Prefix>prod/a/id/tail</Prefix></Filter>${move("GLACIER")}`,
    beside: `<Filter><Prefix>logs/</Prefix></Filter>${expire}`,
    off: `<Status>Disabled</Status>${expire}`,
    tagged: `<Filter><Tag><Key>k</Key></Tag></Filter>${expire}`,
    cheaper: move("STANDARD_IA"),
    versions: "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>" +
      "</NoncurrentVersionExpiration><Expiration><ExpiredObjectDeleteMarker/></Expiration>",
  }).map(([id, xml]) => `<Rule><ID>${id}</ID>${xml}<Status>Enabled</Status></Rule>`);
  await using s3 = scripted([good(rules.join("")), errorResponse(403, "AccessDenied")]);
  assert.deepEqual(await s3.store.lifecycleRules("id/"), [
    '"all" deletes objects after 30 days',
    '"inside" archives objects after 7 days',
  ]);
  assert.deepEqual(await s3.store.lifecycleRules("id/"), []);
});

Deno.test("S3Store reports a transition to Intelligent-Tiering only if its archive tiers apply", async () => {
  const rule = "<Rule><ID>r</ID><Status>Enabled</Status><Transition><Days>7</Days>" +
    "<StorageClass>INTELLIGENT_TIERING</StorageClass></Transition></Rule>";
  const tiering = (prefix: string) =>
    `<IntelligentTieringConfiguration><Filter><Prefix>${prefix}</Prefix></Filter>` +
    "<Status>Enabled</Status></IntelligentTieringConfiguration>";
  await using s3 = scripted(
    [rule, tiering("prod/"), rule, tiering("logs/")].map((xml) => good(xml)),
  );
  assert.deepEqual(await s3.store.lifecycleRules("id/"), ['"r" archives objects after 7 days']);
  assert.deepEqual(await s3.store.lifecycleRules("id/"), []);
});

/** A response whose body never ends. */
function endless(init: ResponseInit = {}): Answer {
  const chunk = new TextEncoder().encode("<Contents>".repeat(10_000));
  return () => new Response(new ReadableStream({ pull: (stream) => stream.enqueue(chunk) }), init);
}

Deno.test("S3Store stops reading a response at its size limit", async () => {
  const bomb = await new Response(
    new Blob([new Uint8Array(MIB)]).stream().pipeThrough(new CompressionStream("gzip")),
  ).bytes();
  await using s3 = scripted([
    endless(),
    sized(MIB),
    () => new Response(bomb, { headers: { "content-encoding": "gzip" } }),
    endless(),
    endless({ status: 400 }),
    endless(),
  ]);
  for (let n = 0; n < 3; n++) {
    await assert.rejects(s3.store.get("a", { bytesMax: 1000 }), { kind: "invalid" });
  }
  await assert.rejects(s3.store.get("a", { last: 4 }), /ignores Range/);
  await assert.rejects(s3.store.delete("a"), /: 400$/);
  await assert.rejects(s3.store.list(""), { kind: "unavailable", message: /exceeds the limit/ });
});

Deno.test("S3Store lists only valid names, and survives hostile XML", async () => {
  const keys = ["../up", "odd&#x110000; name", "good"];
  const objects = keys.map((key) => `<Contents><Key>prod/a/${key}</Key></Contents>`).join("");
  await using s3 = scripted([page(objects + "<Contents>".repeat(400_000))]);
  assert.deepEqual((await s3.store.list("")).objects.map(({ name }) => name), ["good"]);
});
