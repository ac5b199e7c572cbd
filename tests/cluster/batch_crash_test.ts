import assert from "node:assert/strict";
import { fetchTopic, pause, produceValues, requestOnce, until, withCluster } from "./mod.ts";

/** Small segments, so that rollovers happen during batches. */
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "200" };
const WRITERS = 18;
/** Minimum number of acknowledged batches between two kills. */
const BETWEEN_KILLS = 40;
/**
 * Batch sizes, as message count and bytes per message. The last batch exceeds the size of one replication request.
 */
const SHAPES = [[3, 20], [40, 700], [1, 5], [12, 30_000], [7, 0], [30, 60_000], [
  9,
  700_000,
]] as const;

/** One batch and its outcome. */
interface Attempt {
  name: string;
  entries: number;
  /** The acknowledged offset. `null` if the outcome is unknown. */
  offset: number | null;
}

/** Appends batches until it is stopped. After a failure it switches to the next node. */
async function write(
  name: string,
  options: { ports: readonly number[]; attempts: Attempt[]; isStopping: () => boolean },
): Promise<void> {
  const { ports, attempts, isStopping } = options;
  for (let number = 0, failures = attempts.length; !isStopping(); number++) {
    const [entries, bytes] = SHAPES[(number + failures) % SHAPES.length]!;
    const attempt: Attempt = { name: `${name}.${number}`, entries, offset: null };
    attempts.push(attempt);
    const batch = Array.from(
      { length: entries },
      (_, index) => `${attempt.name}/${index}/`.padEnd(bytes, "x"),
    );
    attempt.offset = await produceValues(ports[failures % ports.length]!, "t", batch);
    if (attempt.offset !== null) continue;
    failures++;
    await pause(20);
  }
}

/** Checks that every batch is complete or absent, and that acknowledged batches are at their offsets. */
function check(read: readonly string[], attempts: readonly Attempt[]): void {
  const byName = new Map(attempts.map((attempt) => [attempt.name, attempt]));
  const seen = new Set<string>();
  for (let at = 0; at < read.length;) {
    const [name = "", index] = read[at]!.split("/", 2);
    const attempt = byName.get(name);
    assert.ok(attempt, `${read[at]!.slice(0, 40)} at ${at} was never sent`);
    assert.ok(!seen.has(name), `${name} exists twice`);
    assert.equal(index, "0", `${name} lacks its first entries at ${at}`);
    seen.add(name);
    for (let i = 0; i < attempt.entries; i++, at++) {
      assert.equal(read[at]?.split("/", 2).join("/"), `${name}/${i}`, `${name} is torn at ${at}`);
    }
    if (attempt.offset !== null) assert.equal(attempt.offset, at - attempt.entries, name);
  }
  for (const { name, offset } of attempts) {
    if (offset !== null) assert.ok(seen.has(name), `${name} was acknowledged, but is lost`);
  }
}

Deno.test("After kill -9 of leaders, each batch is complete or absent", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const ports = running.clientPorts;
    const attempts: Attempt[] = [];
    let isStopping = false;
    assert.equal(await requestOnce(ports[0]!, "REGISTER t"), "OK");
    const acknowledged = () => attempts.filter(({ offset }) => offset !== null).length;
    const more = async () => {
      const goal = acknowledged() + BETWEEN_KILLS;
      await until(`${goal} acknowledged batches`, () => acknowledged() >= goal);
    };
    const writers = Array.from(
      { length: WRITERS },
      (_, i) => write(`w${i}`, { ports, attempts, isStopping: () => isStopping }),
    );
    for (let round = 0; round < 4; round++) {
      await more();
      const { leader_node } = JSON.parse(await requestOnce(ports[round % 3]!, "STATE t"));
      await running.nodes[leader_node - 1]!.kill();
      await more();
      await running.restart();
    }
    await more();
    isStopping = true;
    await Promise.all(writers);
    const unknown = attempts.length - acknowledged();
    assert.ok(unknown > 0, "every batch was acknowledged: no kill hit one");
    for (const port of ports) check(await fetchTopic("t", port), attempts);
  });
});

Deno.test("After a simultaneous kill -9 of all nodes, each batch is complete or absent", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const ports = running.clientPorts;
    const attempts: Attempt[] = [];
    assert.equal(await requestOnce(ports[0]!, "REGISTER t"), "OK");
    for (let round = 0; round < 4; round++) {
      let isStopping = false;
      const writers = Array.from(
        { length: WRITERS },
        (_, i) => write(`r${round}w${i}`, { ports, attempts, isStopping: () => isStopping }),
      );
      const acknowledged = () => attempts.filter(({ offset }) => offset !== null).length;
      const goal = acknowledged() + BETWEEN_KILLS;
      await until(`${goal} batches`, () => acknowledged() >= goal);
      for (const node of running.nodes) node.signal("SIGKILL");
      isStopping = true;
      await Promise.all([...running.nodes.map((node) => node.exit), ...writers]);
      await running.restart();
    }
    await until("an entry after the last kill", async () => {
      const last = { name: `last${attempts.length}`, entries: 1, offset: null as number | null };
      attempts.push(last);
      last.offset = await produceValues(ports[0]!, "t", [`${last.name}/0/`]);
      return last.offset !== null;
    });
    for (const port of ports) check(await fetchTopic("t", port), attempts);
  });
});
