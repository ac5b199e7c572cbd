import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { allSettings } from "../../cli/serve/all_settings.ts";
import { makeServeCommand } from "../../cli/serve/serve_options.ts";
import { MemoryBudget, NODE_SETTINGS } from "../../server/common/mod.ts";
import { isTestCode, readSourceTree } from "../lint_rules/mod.ts";
import { SimClock } from "../sim/world/mod.ts";

// These tests check hand-written tables. reference_pages_test.ts checks the generated ones.

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const SOURCES = (await readSourceTree(ROOT))
  .filter(({ path }) => /^(cli|server|storage|raft)\/.*\.ts$/.test(path) && !isTestCode(path));

/** Returns the body rows of all tables in a page of docs/, or in one section of it. */
function rowsIn(page: string, heading?: string): string[][] {
  const text = Deno.readTextFileSync(`${ROOT}docs/${page}`);
  const section = heading ? text.split(`\n## ${heading}\n`)[1]!.split("\n## ")[0]! : text;
  return (section.match(/(?:^\|.*\n)+/gm) ?? [])
    .flatMap((table) => table.trim().split("\n").slice(2))
    .map((line) => line.slice(1, -1).split("|").map((cell) => cell.trim()));
}

/** Returns the contents of the code spans in a cell. */
function codeIn(cell = ""): string[] {
  return [...cell.matchAll(/`([^`]+)`/g)].map((match) => match[1]!);
}

Deno.test("kafka-compatibility.md names only flags and settings that exist", () => {
  const known = [
    ...makeServeCommand().options.map(({ long }) => long!),
    ...allSettings().map(({ name }) => name),
  ];
  const named = rowsIn("reference/kafka-compatibility.md", "Broker settings")
    .flatMap(([, walrus]) => codeIn(walrus));
  assert.ok(named.length > 10, named.join());
  assert.deepEqual(named.filter((name) => !known.includes(name)), []);
});

Deno.test("errors.md lists the code of every HttpError", () => {
  const listed = rowsIn("reference/errors.md").flatMap(([code]) => codeIn(code));
  const thrown = SOURCES.flatMap(({ text }) =>
    [...text.matchAll(/new HttpError\(\s*\d+,\s*"(\w+)"/g)].map((match) => match[1]!)
  );
  assert.ok(thrown.length > 10, thrown.join());
  assert.deepEqual(thrown.filter((code) => !listed.includes(code)), []);
});

Deno.test("monitoring.md quotes only log messages that exist", () => {
  const quoted = rowsIn("operating/monitoring.md", "Log messages").flatMap(([message]) =>
    codeIn(message)
  );
  assert.ok(quoted.length > 4, quoted.join());
  const unknown = quoted.filter((message) => {
    const prefix = message.split("…")[0]!.trimEnd(); // the remainder varies
    return !SOURCES.some(({ text }) => text.includes(`"${prefix}`) || text.includes(`\`${prefix}`));
  });
  assert.deepEqual(unknown, []);
});

/** The file and constant of each hand-written limit in limits.md. */
const LIMITS: Readonly<Record<string, string | number>> = {
  "Size of a request or message": "server/common/config.ts MAX_FRAME_BYTES_MAX",
  "Decompressed size of a batch": "server/records/decompressed_size.ts DECOMPRESSED_BYTES_MAX",
  "Headers per message": "wire/batch_header.ts HEADERS_MAX",
  "Headers per compressed batch": "wire/batch_header.ts BATCH_HEADERS_MAX",
  "Elements per Kafka request": "server/protocols/kafka/codec/decoder.ts ELEMENTS_MAX",
  "JSON values per HTTP produce request":
    "server/protocols/http/common/json_limit.ts MESSAGES_VALUES_MAX",
  "Pipelined HTTP requests per connection":
    "server/protocols/http/common/http_session.ts PIPELINED_MAX",
  "Partitions per topic": "server/common/config.ts PARTITIONS_MAX",
  "Topics auto-created per Metadata request": "server/protocols/kafka/apis/metadata.ts CREATED_MAX",
  "Time to authenticate": "server/protocols/client_listener.ts LOGIN_TIMEOUT_MS",
  "Time without progress in a request or response": "server/protocols/client_listener.ts SWEEP_MS",
  "Unauthenticated client connections per node":
    "server/protocols/client_listener.ts UNAUTHENTICATED_MAX",
  "Unauthenticated peer connections per node": "server/rpc/rpc_server.ts MAX_PENDING_CONNECTIONS",
  "Throttled logins per host and user": "server/common/login_throttle.ts WAITING_MAX",
  "Pending password checks per host": "server/auth/password_checks.ts WAITING_MAX",
  "Member metadata per classic group": "server/features/groups/classic_group.ts METADATA_BYTES_MAX",
  "Assignments per classic group": "server/features/groups/group.ts GROUP_BYTES_MAX",
  "Distinct subscriptions per KIP-848 group":
    "server/features/groups/subscriptions.ts STORED_CHARS_MAX",
  "All subscriptions per KIP-848 group":
    "server/features/groups/subscriptions.ts DESCRIBED_BYTES_MAX",
  "Characters in a group or member id": "server/features/groups/group_names.ts NAME_CHARS_MAX",
  "Characters in a subscription pattern":
    "server/features/groups/topic_catalog.ts PATTERN_SIZE_MAX",
  "Characters in the metadata of an offset commit":
    "server/features/groups/offset_commits.ts METADATA_CHARS_MAX",
  "Assignment protocols per member": "server/features/groups/classic_group.ts PROTOCOLS_MAX",
  "Partitions, and offsets, per transaction":
    "server/features/transactions/transactional_id.ts TRANSACTION_PARTS_MAX",
  "Messages per HTTP queue request": "server/protocols/http/routes/queues.ts JOBS_MAX",
  "Waiting messages per queue and partition": "server/features/queues/queue_state.ts WAITING_MAX",
  "Delay lists per queue and partition": "server/features/queues/delay_lists.ts LISTS_MAX",
  "Settings without a queue, per user": "server/metadata/queues/queues.ts UNUSED_SETTINGS_MAX",
  "Deleted queues that are remembered":
    "server/metadata/queues/deleted_queues.ts DELETED_QUEUES_MAX",
  "Transaction timeout": NODE_SETTINGS.transactionTimeoutMsMax.default,
};

/** Reads the value of a constant, such as `64 * 1024`, from its source file. */
function valueOf(source: string | number): number {
  if (typeof source === "number") return source;
  const [path, name] = source.split(" ");
  const text = Deno.readTextFileSync(`${ROOT}${path}`);
  const [, value] = new RegExp(`const ${name}(?:: number)? = ([\\d_ *]+);`).exec(text) ?? [];
  assert.ok(value !== undefined, `${path} has no constant ${name} with a number`);
  return value.split("*").reduce(
    (product, factor) => product * Number(factor.replaceAll("_", "")),
    1,
  );
}

Deno.test("limits.md has the limits that the code has", () => {
  const units = { "": 1, s: 1000, minutes: 60_000, KiB: 1024, MiB: 1024 ** 2 };
  const handWritten = rowsIn("reference/limits.md").filter(([limit]) => !limit!.startsWith("`"));
  const listed = handWritten.map(([limit, maximum]) => {
    const [count, unit = ""] = maximum!.split(" ");
    return [limit, Number(count!.replaceAll(",", "")) * units[unit as "s"]];
  });
  assert.deepEqual(
    Object.fromEntries(listed),
    Object.fromEntries(Object.entries(LIMITS).map(([limit, source]) => [limit, valueOf(source)])),
  );
});

Deno.test("sizing.md has the memory pools that the code has", () => {
  const mib = 1024 ** 2;
  const clock = new SimClock();
  const budgets = [256, 512, 1024, 4096].map((total) => new MemoryBudget(clock, total * mib));
  const expected = budgets[0]!.pools.map(({ pool: name }, row) => [
    `\`${name}\``,
    ...budgets.map(({ pools }) => `${pools[row]!.limitBytes / mib}`),
  ]);
  const listed = rowsIn("operating/sizing.md", "Memory pools").map((row) => row.slice(0, 5));
  assert.deepEqual(listed, expected);
});

Deno.test("monitoring.md lists exactly the background jobs that the code has", () => {
  const listed = rowsIn("operating/monitoring.md", "Background jobs").flatMap(([job]) =>
    codeIn(job)
  );
  const definition = /(?:\bname: (?="[a-z-]+",\s+impact:)|\bjobName: |\bregister\()"([a-z-]+)"/g;
  const registered = SOURCES.filter(({ path }) => /^(cli|server)\//.test(path))
    .flatMap(({ text }) => [...text.matchAll(definition)].map(([, name]) => name));
  assert.deepEqual(listed.sort(), registered.sort());
});
