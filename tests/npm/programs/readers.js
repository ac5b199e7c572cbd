// Runs many consumers at once, for readers_test.ts. The arguments are a node's address and the
// cases as JSON. Each case has its own topic, client or log, and ends after `ENTRY_COUNT` entries.
// It prints a JSON line for each processed entry and each warning.

import { writeSync } from "node:fs";
import process from "node:process";
import { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";

// Only the test's project has these packages, so the repository's type check must not follow them.
const [{ Walrus }, { WalrusClient }, { concatMap, from, mergeMap }, { default: pMap }] =
  await Promise.all(
    ["@walrus/walrus", "@walrus/walrus/client", "rxjs", "p-map"].map((name) => import(name)),
  );

const [address, cases] = [process.argv[2], JSON.parse(process.argv[3])];
/**
 * A case counts entries, and doesn't wait for a certain one. On a slow host, a worker returns its
 * prefetched jobs. They come again last, and may stay in a buffer that never fills.
 */
const ENTRY_COUNT = 25;
const BATCH = { maxMessages: 4 };
const BUFFER_LENGTH = 7;
/** Longer than the interval of automatic commits, so that one of them sees the unfinished work. */
const STALL_MS = 1500;

function say(line) {
  const text = `${JSON.stringify(line)}\n`;
  for (;;) {
    try {
      return writeSync(1, text);
    } catch (error) {
      if (error.code !== "EAGAIN") throw error;
    }
  }
}

/**
 * Returns a reader. `loop()` iterates over it, and `settle(items)` marks items as done. It is
 * `isOrdered` if that includes the earlier ones. With `isManual`, the loop marks nothing itself.
 */
async function open({ name, reader, ending, isNaive }, isManual) {
  if (reader.startsWith("log.")) {
    const log = await Walrus.open({ dataDir: `logs/${name}` });
    return {
      isOrdered: true,
      needsSettle: true,
      loop: () => reader === "log.entries" ? log.entries("t") : log.batches("t", BATCH),
      settle: (entries) => log.commit("t", entries.at(-1).nextOffset),
      close: () => log.close(),
    };
  }
  const client = await WalrusClient.connect(address);
  const close = () => client.close();
  const shared = {
    onError: ({ message }) => say({ name, warning: message }),
    ...ending === "trim" && { follow: false },
  };
  if (reader === "tail" || reader === "batches") {
    const options = {
      ...shared,
      group: name,
      ...!isNaive && { autoCommit: !isManual },
    };
    const loop = client[reader](name, reader === "tail" ? options : { ...options, ...BATCH });
    return { isOrdered: true, loop: () => loop, settle: (items) => loop.commit(items), close };
  }
  const options = { ...shared, leaseMs: 3000, ...!isNaive && { autoAccept: !isManual } };
  const queue = client.queue(name, name, options);
  return {
    queue,
    loop: () => reader === "queue" ? queue : queue.batches(BATCH),
    settle: (jobs) => Promise.all(jobs.map((job) => job.accept())),
    close,
  };
}

/**
 * The ways to consume, as the guides spell them. `work(item)` processes one item.
 * `left` aborts when the program is to leave its loop.
 */
const WAYS = {
  async "one at a time"(source, { left, work }) {
    for await (const value of source.loop()) {
      for (const item of [value].flat()) await work(item);
      if (left.aborted) break;
      if (source.needsSettle) await source.settle([value].flat());
    }
  },
  buffer: (source, { left, work }) =>
    buffered(source, left, async (items) => {
      for (const item of items) await work(item);
    }),
  "Promise.all": (source, { left, work }) =>
    buffered(source, left, (items) => Promise.all(items.map(work))),
  stream: (source, context) => piped(Readable.from(source.loop()), source, context),
  "bare pipeline": (source, context) => piped(source.loop(), source, context),
  "p-map": (source, context) =>
    pMap(source.loop(), (value) => processValue(source, context, value), { concurrency: 5 }),
  RxJS: (source, context) => observed(source.isOrdered ? concatMap : mergeMap, source, context),
  "RxJS out of order": (source, context) => observed(mergeMap, source, context),
  each: ({ queue }, { work }) => queue.each(work, { concurrency: 5 }),
};

async function buffered(source, left, workAll) {
  const buffer = [];
  const flush = async () => {
    const items = buffer.splice(0);
    await workAll(items);
    if (items.length > 0 && !left.aborted) await source.settle(items);
  };
  for await (const value of source.loop()) {
    if (buffer.push(...[value].flat()) >= BUFFER_LENGTH) await flush();
    if (left.aborted) break;
  }
  await flush();
}

async function processValue(source, { left, work }, value) {
  for (const item of [value].flat()) await work(item);
  if (!left.aborted) await source.settle([value].flat());
}

function piped(readable, source, context) {
  const sink = new Writable({
    objectMode: true,
    write: (value, _, done) => processValue(source, context, value).then(() => done(), done),
  });
  return pipeline(readable, sink, { signal: context.left });
}

function observed(operator, source, context) {
  return new Promise((complete, error) => {
    const subscription = from(source.loop())
      .pipe(
        operator(
          (value) => processValue(source, context, value),
          ...operator === mergeMap ? [5] : [],
        ),
      )
      .subscribe({ complete, error });
    context.left.addEventListener("abort", () => complete(subscription.unsubscribe()));
  });
}

async function run(testCase) {
  const { ending, isNaive, name, way } = testCase;
  const source = await open(testCase, !isNaive && way !== "one at a time" && way !== "each");
  if (isNaive) source.settle = () => {};
  const leaving = new AbortController();
  let startedCount = 0;
  const work = async (item) => {
    const id = Number(item.text());
    const isLast = startedCount++ === ENTRY_COUNT && ending !== "trim";
    await sleep(isLast ? STALL_MS : id % 3 * 5);
    if (isLast) {
      say({ name, isEnding: true });
      if (ending === "kill") await sleep(3_600_000);
      if (ending === "close" || way === "each") source.close();
      if (ending === "exception") throw new Error("planned");
      if (ending === "break") return leaving.abort();
    }
    say({ name, id });
  };
  await WAYS[way](source, { left: leaving.signal, work }).catch((error) => {
    if (isNaive) return say({ name, isEnding: true, warning: error.message });
    const isPlanned = /planned|aborted/.test(error.message) || error.name === "LogClosedError";
    if (!isPlanned) throw error;
  });
  await source.close();
  say({ name, hasEnded: true });
}

await Promise.all(cases.map(run));
