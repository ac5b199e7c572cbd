import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { sendHttp } from "../clients/http_client.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { startedCluster } from "../directed_cluster.ts";
import { SeededRandom } from "../world/mod.ts";
import { firstTestSeed } from "../../helpers/world/test_effort.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";

const WORDS = [
  "Zürich",
  "Zu\u0308rich",
  "東京",
  "STRASSE",
  "straße",
  "R&D",
  "a/b",
  'say "hi"',
  "C:\\tmp",
]
  .concat(["order-17", "ORDER-170", "Οδός", "\u212aelvin", "ﬁne", "😀"]);
const TERMS = ["zürich", "東京", "strasse", "r&d", "a/b", '"hi"', "c:\\t", "order-17", "ΟΔΌΣ"]
  .concat(["kelvin", "fine", "😀", "missing"]);

const escaped = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
/** The JSON encoders of JavaScript, Python, PHP and Go, and one that escapes each letter. */
const ENCODERS = [
  (json: string) => json,
  (json: string) => json.replace(/[^ -~]/g, escaped),
  (json: string) => json.replace(/[^ -~]/g, escaped).replaceAll("/", "\\/"),
  (json: string) => json.replace(/[&<>]/g, escaped),
  (json: string) => json.replace(/[A-Z]/g, escaped),
];
const fold = (text: string) =>
  text.toLowerCase().toUpperCase().toLowerCase().replaceAll("ς", "σ").normalize();

Deno.test("A search returns exactly the committed messages that a naive filter selects", async () => {
  const random = new SeededRandom(`search ${firstTestSeed()}`);
  const cluster = await startedCluster("search");
  const { administer, clock } = cluster;
  await administer((broker) => broker.register("t", { partitions: 2, settings: {} }));
  const log: { id: number; word: string; key: string; timestampMs: number }[] = [];
  let id = 0;
  const write = async () => {
    const rows = Array.from({ length: 1 + random.below(8) }, () => {
      const late = random.below(10) === 0 ? random.below(400) - 200 : 0;
      const row = { id: id++, word: random.pick(WORDS), key: `k${random.below(4)}` };
      const value = random.pick(ENCODERS)(JSON.stringify({ id: row.id, w: row.word }));
      return { ...row, value, timestampMs: 1000 + id + late };
    });
    const partition = random.pick(["t", "t/1"]);
    const way = random.pick(["none", "lz4", "commit", "abort"] as const);
    if (way === "none" || way === "lz4") {
      const batch = keyedBatch(rows, { codec: way });
      await administer((broker) => broker.openAppends().append(partition, batch));
    } else {
      const end = await openTransaction(cluster, "writer", { [partition]: rows });
      await end({ isCommit: way === "commit" });
    }
    if (way !== "abort") log.push(...rows);
  };
  for (let round = 0; round < 150; round++) {
    if (round < 20 || round % 5 === 0) await write();
    const maybe = <T>(value: T) => random.below(2) === 0 ? value : undefined;
    const search = maybe(random.pick(TERMS));
    const key = maybe(maybe(`k${random.below(4)}`));
    const idMin = maybe(maybe(random.below(id)));
    const since = maybe(900 + random.below(id + 100));
    const until = maybe((since ?? 900) + 1 + random.below(150));
    const limit = random.pick([1, 7, 1000]);
    const field = idMin === undefined ? undefined : `id>=${idMin}`;
    const query = Object.entries({ search, key, field, since, until, limit })
      .flatMap(([name, value]) =>
        value === undefined ? [] : `${name}=${encodeURIComponent(value)}`
      );
    const direction = random.pick(["after", "before"] as const);
    const found: number[] = [];
    for (let start = direction === "after" ? ["offset=0"] : [];;) {
      const line = `GET /v1/topics/t/messages?${[...query, ...start].join("&")}`;
      const { json, status } = await clock.settle(sendHttp(cluster, { line }, "n2"));
      assert.equal(status, 200, json.detail);
      for (const { value } of json.messages) found.push(JSON.parse(value).id);
      if (json.isEnd) break;
      start = [`${direction}=${json[direction]}`];
    }
    const expected = log.filter((row) =>
      fold(row.word).includes(fold(search ?? "")) && row.key === (key ?? row.key) &&
      row.id >= (idMin ?? 0) && row.timestampMs >= (since ?? 0) && row.timestampMs < (until ?? 1e9)
    );
    assert.deepEqual(found.sort((a, b) => a - b), expected.map(({ id }) => id), query.join("&"));
  }
  cluster.finish();
});

Deno.test("A second search of a time range skips the messages that the first found too new", async () => {
  const cluster = await startedCluster("spans");
  const { administer, clock } = cluster;
  await administer((broker) => broker.register("t", { partitions: 1, settings: {} }));
  const value = Buffer.alloc(500_000, "x").toString();
  for (let at = 0; at < 30; at++) {
    const batch = keyedBatch([{ key: null, value, timestampMs: at === 29 ? 1 : 1000 + at }]);
    await administer((broker) => broker.openAppends().append("t", batch));
  }
  const line = "GET /v1/topics/t/messages?offset=0&until=1001";
  const search = async () => (await clock.settle(sendHttp(cluster, { line }))).json;
  const [first, second] = [await search(), await search()];
  assert.deepEqual(second.messages.map(({ offset }: { offset: number }) => offset), [0, 29]);
  assert.ok(first.scanned === 30 && second.scanned < 18, `${first.scanned}, ${second.scanned}`);
  cluster.finish();
});

Deno.test("A long array names the invalid message, and a repeated field is refused", async () => {
  const cluster = await startedCluster("arrays");
  await cluster.administer((broker) => broker.register("t", { partitions: 1, settings: {} }));
  const post = async (path: string, body: string) => {
    const request = {
      line: `POST /v1/${path}`,
      body,
      headers: { "content-type": "application/json" },
    };
    return (await cluster.clock.settle(sendHttp(cluster, request))).json;
  };
  const messages = Array.from(
    { length: 2000 },
    (_, at) => ({ value: `${at}`, key: "k" as unknown }),
  );
  assert.equal((await post("topics/t/messages", JSON.stringify(messages))).at(-1).offset, 1999);
  messages[1234]!.key = 7;
  assert.match((await post("topics/t/messages", JSON.stringify(messages))).detail, /^1234\.key: /);
  const inTransaction = { messages: messages.map((each) => ({ ...each, topic: "t" })) };
  assert.match(
    (await post("transactions", JSON.stringify(inTransaction))).detail,
    /^messages\.1234\./,
  );
  assert.match(
    (await post("topics/t/messages", '{"value":1,"v\\u0061lue":2}')).detail,
    /value occurs twice/,
  );
  assert.equal((await post("topics/t/messages", '{"value":[{"a":1},{"a":1,"a":2}]}')).offset, 2000);
  cluster.finish();
});
