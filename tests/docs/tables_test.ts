import assert from "node:assert/strict";
import { fake } from "../helpers/fake.ts";
import { MemoryBudget, NODE_SETTINGS } from "../../server/common/mod.ts";
import { SimClock } from "../sim/world/mod.ts";
import { fileURLToPath } from "node:url";
import { allSettings } from "../../cli/all_settings.ts";
import { makeServeCommand } from "../../cli/serve_options.ts";
import { makeApp, openApiOf } from "../../server/protocols/http/app.ts";
import { SERVED } from "../../server/protocols/kafka/frames.ts";
import { isTestCode, readSourceTree } from "../lint_rules/mod.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const FROM_KAFKA = await Deno.readTextFile(`${ROOT}spec/KAFKA.md`);
const HTTP = await Deno.readTextFile(`${ROOT}spec/HTTP.md`);
const OPERATIONS = await Deno.readTextFile(`${ROOT}spec/OPERATIONS.md`);

const SETTINGS = OPERATIONS.split("\n## Settings of a node\n")[1]!.split("\n## ")[0]!;

/** The first cells of all table rows that match `pattern`. */
function firstCells(markdown: string, pattern: RegExp): string[] {
  return [...markdown.matchAll(new RegExp(`^\\| \`(${pattern.source})[^\`]*\``, "gm"))]
    .map((match) => match[1]!).sort();
}

Deno.test("OPERATIONS.md describes exactly the flags of walrus serve", () => {
  const flags = makeServeCommand().options.map(({ long }) => long!).sort();
  assert.deepEqual(firstCells(SETTINGS, /--[a-z-]+/), flags);
});

Deno.test("OPERATIONS.md describes exactly the environment variables of walrus serve", () => {
  const named = allSettings().flatMap(({ variable }) => variable ?? []).sort();
  assert.deepEqual(firstCells(SETTINGS, /WALRUS_[A-Z\d_]+/), named);
});

/** The lines of a section's table, without its head. */
function rowsIn(markdown: string, title: string): string[][] {
  const section = markdown.split(`\n## ${title}\n`)[1]!.split("\n## ")[0]!;
  const rows = section.split("\n").filter((line) => line.startsWith("| "));
  return rows.slice(2).map((line) => line.slice(1, -1).split("|").map((cell) => cell.trim()));
}

/** Without a node. Nobody asks it. */
const APP = makeApp(fake<Parameters<typeof makeApp>[0]>({ loadConsole: null }));

/** The rows of the table of requests, as the OpenAPI document has them. */
function requestRows(): string[][] {
  return Object.entries(openApiOf(APP).paths ?? {}).flatMap(([path, methods]) =>
    Object.entries(methods as Record<string, { summary: string }>).map(([method, { summary }]) => [
      `\`${method.toUpperCase()} ${path}\``,
      summary,
    ])
  );
}

Deno.test("HTTP.md lists exactly the requests of the OpenAPI document", () => {
  assert.deepEqual(rowsIn(HTTP, "All requests"), requestRows());
});

Deno.test("KAFKA.md lists exactly the settings of topics", () => {
  const listed = rowsIn(FROM_KAFKA, "Topic settings").map(([name]) => name!.replaceAll("`", ""));
  const known = allSettings().filter(({ scope }) => scope === "topic").map(({ name }) => name);
  assert.deepEqual(listed.sort(), known.sort());
});

Deno.test("KAFKA.md names only settings of nodes that exist", () => {
  const known = [
    ...makeServeCommand().options.map(({ long }) => long!),
    ...allSettings().map(({ name }) => name),
  ];
  const named = rowsIn(FROM_KAFKA, "Broker settings").flatMap(([, here]) =>
    [...here!.matchAll(/`([^`]+)`/g)].map((match) => match[1]!)
  );
  assert.ok(named.length > 10, named.join());
  assert.deepEqual(named.filter((name) => !known.includes(name)), []);
});

Deno.test("KAFKA.md lists exactly the settings of nodes that can change", () => {
  const named = rowsIn(FROM_KAFKA, "Settings that change while nodes run")
    .flatMap(([names]) => names!.replaceAll("`", "").split(", "));
  const dynamic = allSettings().filter(({ isReadOnly, scope }) => scope === "node" && !isReadOnly);
  assert.deepEqual(named.sort(), dynamic.map(({ name }) => name).sort());
});

/** What is missing, with an API that would be served if it were there. */
const MISSING_APIS: Readonly<Record<string, number>> = {
  transactions: 24, // AddPartitionsToTxn
};

Deno.test("KAFKA.md says what isn't there yet, and nothing that is", () => {
  const served = new Set(SERVED.map(({ apiKey }) => apiKey));
  const listed = rowsIn(FROM_KAFKA, "What isn't there yet").map(([what]) => what!);
  for (const [what, apiKey] of Object.entries(MISSING_APIS)) {
    assert.equal(listed.includes(what), !served.has(apiKey), what);
  }
});

Deno.test("OPERATIONS.md quotes only log lines that exist", async () => {
  const section = OPERATIONS.split("## Log lines worth an alarm")[1]!.split("\n## ")[0]!;
  const quoted = firstCells(section, /[A-Za-z][^`:]+/);
  assert.ok(quoted.length > 4, quoted.join());
  const sources = (await readSourceTree(ROOT))
    .filter(({ path }) =>
      /^(cli|server|storage|raft)\/.*\.ts$/.test(path) && !/_test\.ts$/.test(path)
    );
  const unknown = quoted.filter((line) => {
    const [beginning] = line.split("…"); // the rest varies
    return !sources.some(({ text }) =>
      text.includes(`"${beginning}`) || text.includes(`\`${beginning}`)
    );
  });
  assert.deepEqual(unknown, []);
});

/** Where the limits in OPERATIONS.md are in the code. */
const LIMITS: Readonly<Record<string, string | number>> = {
  "partitions": "server/metadata/state.ts CLUSTER_PARTITIONS_MAX",
  "topics created by one request for metadata":
    "server/protocols/kafka/apis/metadata.ts CREATED_MAX",
  "partitions of a topic": "server/common/config.ts PARTITIONS_MAX",
  "users": "server/metadata/users.ts USERS_MAX",
  "rights": "server/metadata/users.ts ACLS_MAX",
  "members of a group": "server/features/groups/group.ts MEMBERS_MAX",
  "what the members of a group say": "server/features/groups/group.ts GROUP_BYTES_MAX",
  "regular expressions that groups subscribe by":
    "server/features/groups/topic_catalog.ts PATTERNS_MAX",
  "characters of such an expression": "server/features/groups/topic_catalog.ts PATTERN_SIZE_MAX",
  "characters in the name of a group or member":
    "server/features/groups/coordinator.ts NAME_CHARS_MAX",
  "characters of a client's text in a commit":
    "server/features/groups/offset_commits.ts METADATA_CHARS_MAX",
  "ways to assign partitions that a member names":
    "server/features/groups/classic_group.ts PROTOCOLS_MAX",
  "length of a request, and so of a message": "server/common/config.ts MAX_FRAME_BYTES_MAX",
  "logins of a user that wait after wrong passwords": "server/common/login_throttle.ts WAITING_MAX",
  "client connections": "server/protocols/client_listener.ts CLIENT_CONNECTIONS_MAX",
  "connections that must log in": "server/protocols/client_listener.ts UNAUTHENTICATED_MAX",
  "time to log in": "server/protocols/client_listener.ts LOGIN_TIMEOUT_MS",
  "time without progress in a request or answer": "server/protocols/client_listener.ts SWEEP_MS",
  "elements of one request of Kafka's protocol":
    "server/protocols/kafka/codec/fields.ts ELEMENTS_MAX",
  "headers of a message": "server/records/record_batch.ts HEADERS_MAX",
  "headers of a compressed batch": "server/records/record_batch.ts BATCH_HEADERS_MAX",
  "decompressed size of a batch": "server/records/decompressed_size.ts DECOMPRESSED_BYTES_MAX",
  "HTTP requests that wait for earlier ones": "server/protocols/http/http_session.ts PIPELINED_MAX",
  "values in the JSON of messages": "server/protocols/http/json_limit.ts MESSAGES_VALUES_MAX",
  "wrong or new passwords that are being checked": "server/auth/password_checks.ts WAITING_MAX",
  "idempotent producers that are remembered":
    "server/replication/segment/producer_table.ts PRODUCERS_MAX",
  "time of a transaction": NODE_SETTINGS.transactionTimeoutMsMax.default,
  "partitions, and offsets, of a transaction":
    "server/features/transactions/transactional_id.ts TRANSACTION_PARTS_MAX",
  "open transactions": "server/replication/segment/producer_table.ts OPEN_TRANSACTIONS_MAX",
  "queues of a topic": "server/metadata/queues.ts TOPIC_QUEUES_MAX",
  "partitions of all queues": "server/metadata/queues.ts QUEUE_PARTITIONS_MAX",
  "deleted queues that stay deleted": "server/metadata/deleted_queues.ts DELETED_QUEUES_MAX",
  "queues, and names with settings": "server/metadata/queues.ts CLUSTER_QUEUES_MAX",
  "jobs of one HTTP request": "server/protocols/http/queues.ts JOBS_MAX",
  "jobs to retry, dying, or delayed outside lists":
    "server/features/queues/queue_state.ts WAITING_MAX",
  "delayed jobs in lists": "server/features/queues/delay_lists.ts DELAYED_MAX",
  "lists of delayed jobs": "server/features/queues/delay_lists.ts LISTS_MAX",
  "share sessions": "server/protocols/kafka/apis/share_sessions.ts SHARE_SESSIONS_MAX",
  "connections of nodes that haven't proved themselves":
    "server/rpc/rpc_server.ts MAX_PENDING_CONNECTIONS",
};

/** The number that a constant is set to, as `64 * 1024` in a file. */
function valueOf(place: string | number): number {
  if (typeof place === "number") return place;
  const [path, name] = place.split(" ");
  const text = Deno.readTextFileSync(`${ROOT}${path}`);
  const [, value] = new RegExp(`const ${name}(?:: number)? = ([\\d_ *]+);`).exec(text) ?? [];
  assert.ok(value !== undefined, `${path} has no constant ${name} with a number`);
  return value.split("*").reduce(
    (product, factor) => product * Number(factor.replaceAll("_", "")),
    1,
  );
}

Deno.test("OPERATIONS.md has the limits that the code has", () => {
  const units = { "": 1, s: 1000, minutes: 60_000, KiB: 1024, MiB: 1024 ** 2 };
  const listed = rowsIn(OPERATIONS, "Limits").map(([limit, much]) => {
    const [count, unit = ""] = much!.split(" ");
    return [limit, Number(count!.replaceAll(",", "")) * units[unit as "s"]];
  });
  assert.deepEqual(
    Object.fromEntries(listed),
    Object.fromEntries(Object.entries(LIMITS).map(([limit, place]) => [limit, valueOf(place)])),
  );
});

Deno.test("OPERATIONS.md has the shares of the memory budget that the code has", () => {
  const mib = 1024 ** 2, clock = new SimClock();
  const reports = [256, 512, 1024, 4096].map((total) => new MemoryBudget(clock, total * mib));
  const expected = reports[0]!.shares.map(({ share: name }, row) => [
    `\`${name}\``,
    ...reports.map(({ shares }) => `${shares[row]!.limitBytes / mib}`),
  ]);
  assert.deepEqual(rowsIn(OPERATIONS, "Memory").map((row) => row.slice(0, 5)), expected);
});

Deno.test("OPERATIONS.md lists exactly the background jobs that the code has", async () => {
  const section = OPERATIONS.split("\n## Background jobs\n")[1]!.split("\n## ")[0]!;
  const documented = [...section.matchAll(/^\| `([a-z-]+)`/gm)].map(([, name]) => name);
  const definition = /(?:\bname: (?="[a-z-]+",\s+impact:)|\bjobName: |\bregister\()"([a-z-]+)"/g;
  const registered = (await readSourceTree(ROOT)).filter(({ path }) =>
    /^(cli|server)\//.test(path) && !isTestCode(path)
  )
    .flatMap(({ text }) => [...text.matchAll(definition)].map(([, name]) => name));
  assert.deepEqual(documented.sort(), registered.sort());
});
