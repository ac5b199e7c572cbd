import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import type { LocalNode } from "../../tools/local/local_node.ts";
import { crc32cByTables } from "../../storage/common/mod.ts";
import {
  CATALOG_LOG_ID,
  CHECKPOINT_NAMES,
  decodeCheckpoint,
  decodeFrameHeader,
  FRAME_ALIGN_BYTES,
  FRAME_HEADER_BYTES,
  FrameHeader,
  isChecksumValid,
  type StoreImage,
} from "../../storage/layout/mod.ts";
import {
  assertNothingLost,
  drainTopic,
  exitCodeOf,
  joinCluster,
  loadTopics,
  RawClient,
  registerTopics,
  removeNode,
  requestOnce,
  stateOf,
  STOP_TIMEOUT_MS,
  until,
  untilAcknowledged,
  valueOf,
  withCluster,
} from "./mod.ts";
import { blocksOf } from "../docs/doc_blocks.ts";
import { inFolder } from "../helpers/world/mod.ts";

const ACKNOWLEDGED = 300;
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "300", WALRUS_MONITOR_CHECK_MS: "500" };

/**
 * Flips a bit in every occurrence of the strings in the node's data files. Returns the number of
 * occurrences.
 */
async function flipBits(dataDir: string, texts: readonly string[]): Promise<number> {
  let flipped = 0;
  for await (const { name, isFile } of Deno.readDir(dataDir)) {
    if (!isFile) continue;
    const bytes = await Deno.readFile(`${dataDir}/${name}`);
    // Latin-1 has one character per byte, so string indexes equal byte offsets.
    const content = new TextDecoder("latin1").decode(bytes);
    const file = await Deno.open(`${dataDir}/${name}`, { read: true, write: true });
    for (const text of texts) {
      for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + 1)) {
        await file.seek(at, Deno.SeekMode.Start);
        await file.write(Uint8Array.of(bytes[at]! ^ 0x10));
        flipped++;
      }
    }
    file.close();
  }
  return flipped;
}

/**
 * Returns one value from each of the first segments of `bits`. Segments end on batch boundaries, so
 * sizes vary.
 */
async function valuesInSegments(port: number, segments: number): Promise<string[]> {
  const counts = Object.values((await stateOf(port, "bits")).sealed_segments);
  assert.ok(counts.length >= segments - 1, `sealed segments have ${counts} entries`);
  return Array.from({ length: segments }, (_, index) => {
    const first = counts.slice(0, index).reduce((sum, count) => sum + count, 0);
    return `entry-${first + 20}-`;
  });
}

/** Runs `walrus verify` and returns its exit code and report. */
async function verify(node: LocalNode): Promise<{ code: number; bad: { log: string }[] }> {
  const main = fileURLToPath(new URL("../../main.ts", import.meta.url));
  const args = ["run", "-q", "-A", main, "verify", "--data-dir", node.options.dataDir, "--json"];
  const { code, stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
  const text = new TextDecoder().decode(stdout);
  assert.match(text, /^\{/, text);
  return { code, bad: JSON.parse(text).bad };
}

Deno.test("With bit flips on one node's disk, all nodes return correct messages, and the replicas are repaired", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const third = running.nodes[2]!;
    const ports = running.clientPorts;
    await registerTopics(ports[0]!, ["bits"]);
    const values = Array.from({ length: 1500 }, (_, i) => `entry-${i}-`.padEnd(300, "x"));
    const client = await RawClient.connect(ports[0]!);
    for (const value of values) await client.send(`PUT bits ${value}`);
    for (let i = 0; i < values.length; i++) assert.equal(await client.receive(), "OK");
    client.close();
    const entries = await valuesInSegments(ports[0]!, 3);
    await third.stop({ timeoutMs: STOP_TIMEOUT_MS });

    const flipped = await flipBits(third.options.dataDir, entries);
    assert.ok(flipped >= 3, `${flipped} places`);
    const before = await verify(third);
    assert.equal(before.code, 1);
    const damaged = new Set(before.bad.map(({ log }) => log));
    assert.equal(damaged.size, 3, [...damaged].join(", "));

    await running.restart();
    // The leader serves reads for all nodes and prefers its local replicas, so node 3 should become
    // the leader.
    const filler = await RawClient.connect(ports[0]!);
    await until("node 3 leads", async () => {
      for (let i = 0; i < 50; i++) {
        const value = `more-${values.length}`;
        assert.equal(await filler.ask(`PUT bits ${value}`), "OK");
        values.push(value);
      }
      return (await stateOf(ports[0]!, "bits")).leader_node === 3;
    });
    filler.close();
    assert.equal(await requestOnce(ports[0]!, "GET bits"), `OK ${values[0]}`);
    assert.deepEqual(await drainTopic("bits", ports), values.slice(1));
    await until("the replicas are copied anew", () => {
      const copied = running.logOf(3).filter((line) =>
        line.includes("replacing a corrupt replica")
      );
      return copied.length >= damaged.size;
    });
    await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
    assert.deepEqual(await verify(third), { code: 0, bad: [] });
  });
});

Deno.test("The scrub detects and repairs bit flips in segments that no client reads", async () => {
  const environment = { ...ENVIRONMENT, WALRUS_SCRUB_BYTES_PER_SECOND: "1000000000" };
  await withCluster(environment, async (running) => {
    const third = running.nodes[2]!;
    const [port] = running.clientPorts as [number];
    await registerTopics(port, ["bits"]);
    const client = await RawClient.connect(port);
    const count = 1500;
    for (let i = 0; i < count; i++) await client.send(`PUT bits entry-${i}-`.padEnd(300, "x"));
    for (let i = 0; i < count; i++) assert.equal(await client.receive(), "OK");
    client.close();
    const entries = await valuesInSegments(port, 2);
    await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
    const flipped = await flipBits(third.options.dataDir, entries);
    assert.ok(flipped >= 2, `${flipped} places`);
    assert.equal((await verify(third)).code, 1);

    await running.restart();
    await until("the scrub has found both", async () => {
      return await valueOf(third.options.clientPort, "walrus_scrub_corrupt_replicas_total") === 2;
    });
    await until(
      "the replicas are repaired",
      () =>
        running.logOf(3).filter((line) => line.includes("replacing a corrupt replica")).length ===
        2,
    );
    await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
    assert.deepEqual(await verify(third), { code: 0, bad: [] });
  });
});

/**
 * Minimum number of frames after the corrupt one. It exceeds the number that a crash can leave
 * unsynced.
 */
const FRAMES_BEHIND_MIN = 3;

async function newestCheckpoint(dataDir: string): Promise<StoreImage> {
  const images: StoreImage[] = [];
  for (const name of CHECKPOINT_NAMES) {
    const bytes = await Deno.readFile(`${dataDir}/${name}`);
    const image = decodeCheckpoint(bytes, { name, crc: crc32cByTables });
    if (image !== null) images.push(image);
  }
  return images.sort((a, b) => b.sequence - a.sequence)[0]!;
}

/** Flips a bit in the first journal frame after the newest checkpoint. */
async function corruptJournal(dataDir: string): Promise<void> {
  const image = await newestCheckpoint(dataDir);
  const { fileNumber, start, usedBytes, sizeBytes, journalEpoch, generation } = image.logs
    .find(({ id }) => id === CATALOG_LOG_ID)!.extents.at(-1)!;
  const path = `${dataDir}/data-${String(fileNumber).padStart(8, "0")}`;
  const file = await Deno.readFile(path);
  const bytes = file.subarray(start + usedBytes, start + sizeBytes);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const key = { crc: crc32cByTables, salt: image.salt };
  const header = new FrameHeader();
  let frames = 0;
  for (let at = 0; at + FRAME_HEADER_BYTES <= bytes.length; at += FRAME_ALIGN_BYTES) {
    decodeFrameHeader(view, at, header);
    const { bodyBytes, logId } = header;
    const isFrame = logId === CATALOG_LOG_ID && header.journalEpoch === journalEpoch &&
      header.generation === generation && isChecksumValid({ bytes, view }, at, { bodyBytes, key });
    if (isFrame) frames++;
  }
  assert(frames > FRAMES_BEHIND_MIN, `${frames} frames`);
  bytes[FRAME_HEADER_BYTES + 1]! ^= 4;
  await Deno.writeFile(path, file);
}

Deno.test("A node with a corrupt journal refuses to start, and the steps in its error message restore all data", async () => {
  await withCluster({}, async (running) => {
    const [port] = running.clientPorts as [number];
    const third = running.nodes[2]!;
    const { dataDir } = third.options;
    const { history, load } = await loadTopics(running.clientPorts, ["journal"], {
      writersPerTopic: 2,
      valueBytes: 100,
    });
    await untilAcknowledged(history, ACKNOWLEDGED);
    await third.kill();
    await corruptJournal(dataDir);
    third.start();
    assert.equal(await exitCodeOf(third), 1);
    const last = running.logOf(3).at(-1)!;
    assert.match(
      last,
      /journal is corrupt in data-\d+ at byte \d+.*keep it.*nodes remove.*new directory/,
    );

    await removeNode(3, port);
    await Deno.remove(dataDir, { recursive: true });
    await joinCluster(third, port);
    await untilAcknowledged(history, ACKNOWLEDGED);
    await load.stop();
    await assertNothingLost(running.clientPorts, history, ["journal"]);
  });
});

Deno.test("The runbook for lost messages gives up one message that is corrupt on all nodes, and nothing else", async () => {
  await inFolder((folder) =>
    withCluster({ ...ENVIRONMENT, WALRUS_AUDIT_LOG: `${folder}/audit` }, async (running) => {
      const ports = running.clientPorts;
      const main = fileURLToPath(new URL("../../main.ts", import.meta.url));
      const run = async (line: string) => {
        const args = [
          "run",
          "-q",
          "-A",
          main,
          "cli",
          "--addr",
          `127.0.0.1:${ports[1]}`,
          ...line.trim().split(" ").slice(2),
        ];
        const { code, stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
        return `${code} ${new TextDecoder().decode(stdout)}`;
      };
      await registerTopics(ports[0]!, ["bits"]);
      const values = Array.from({ length: 20 }, (_, i) => `entry-${i}-`);
      for (const value of values) {
        assert.equal(await requestOnce(ports[0]!, `PUT bits ${value}`), "OK");
      }
      for (const node of running.nodes) await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      for (const node of running.nodes) {
        assert.ok(await flipBits(node.options.dataDir, [values[7]!]) > 0);
      }
      await running.restart();
      await until("check fails", async () => {
        assert.match(await requestOnce(ports[0]!, "GET bits"), /^ERR/);
        return /^1 .*offset 7 \(between .*damage accept/s.test(await run("walrus cli check"));
      });

      // Without a terminal or --yes, it only shows the loss. The runbook then lists it again.
      assert.match(await run("walrus cli damage accept --all"), /^1 bits.* has lost offset 7 /);

      const runbook = new URL("../../docs/operating/runbooks/disks.md", import.meta.url);
      const section = (await Deno.readTextFile(runbook)).split("\n## ")
        .find((text) => text.startsWith("Lost messages"))!;
      for (const { kind, text } of blocksOf(section)) {
        if (kind === "run") {
          assert.match(
            await run(text),
            text.includes("damage") ? /^0 bits.* has lost offset 7 / : /^0 /,
          );
        }
      }
      assert.deepEqual(await drainTopic("bits", ports), values.toSpliced(7, 1));
      assert.match(await Deno.readTextFile(`${folder}/audit`), /accept loss.*offset 7/);
    })
  );
});
