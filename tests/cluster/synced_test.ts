import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { buildShim } from "../../ffi/mod.ts";
import { IoTrace, recordedBytes, recordedEnvironment } from "../helpers/ffi/mod.ts";
import { inFolder, testEffort } from "../helpers/world/mod.ts";
import { frame, NumberedLoad, RawClient, requestOnce, testOnBackends, withCluster } from "./mod.ts";

/** An executable always loads its own shim, which records nothing. So run the source. */
const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
const PARTITIONS = 500;
const MESSAGES = 10_000;
/** Number of large messages for each of the five producers. */
const LONG_MESSAGES = 60;

/** Models the content of the files after a power failure. */
class DurableFiles {
  readonly #files = new Map<number, Uint8Array>();

  /** Applies a write. Returns the bytes of its range, and some bytes before it. */
  write(file: number, offset: number, bytes: Uint8Array): Uint8Array {
    const end = offset + bytes.length;
    let content = this.#files.get(file) ?? new Uint8Array(0);
    if (content.length < end) {
      const grown = new Uint8Array(2 * end);
      grown.set(content);
      content = grown;
      this.#files.set(file, content);
    }
    content.set(bytes, offset);
    return content.subarray(Math.max(0, offset - ID_BYTES_MAX), end + ID_BYTES_MAX);
  }

  contentOf(file: number): Uint8Array {
    return this.#files.get(file)!;
  }
}
const ID_BYTES_MAX = 32;

const shim = await buildShim({ isRecording: true });

/** Sends messages of the form `ID …ID;` to the topic `t`, and reports each acknowledgement. */
type Load = (port: number, onAcknowledged: (id: string) => void) => Promise<void>;

const manyPartitions: Load = async (port, onAcknowledged) => {
  assert.equal(await requestOnce(port, `REGISTER t partitions=${PARTITIONS}`), "OK");
  const load = new NumberedLoad(port, "t", { partitions: PARTITIONS, onAcknowledged });
  await load.run(() => load.acknowledged > MESSAGES * testEffort());
};

/** A load whose commits bypass the journal, rewrite the last block, and wait for each other. */
const largeMessages: Load = async (port, onAcknowledged) => {
  assert.equal(await requestOnce(port, "REGISTER t"), "OK");
  await Promise.all(Array.from({ length: 5 }, async (_, writer) => {
    const client = await RawClient.connect(port);
    for (let number = 0; number < LONG_MESSAGES * testEffort(); number++) {
      const id = `t/${writer}:${number}`;
      await client.sendBytes(frame(`PUT t ${id} ${"x".repeat(50_000 + 7 * number)}${id};`));
      assert.equal(await client.receive(), "OK");
      onAcknowledged(id);
    }
    client.close();
  }));
};

async function checkSynced(backend: Record<string, string>, load: Load, folder: string) {
  assert(shim.ok);
  const record = `${folder}/record`;
  const environment = { ...backend, ...recordedEnvironment({ shim: shim.path, record }) };
  /** By message: the length of the I/O trace when the client received the acknowledgement. */
  const acknowledged = new Map<string, number>();
  await withCluster(environment, async ({ clientPorts: [port], nodes: [node] }) => {
    await load(port!, (id) => acknowledged.set(id, recordedBytes(record)));
    await node!.kill();
  }, { nodes: 1, script: MAIN });
  const files = new DurableFiles();
  /** The trace positions at which the first and the last bytes of each message became durable. */
  const durable = new Map<string, number>();
  /** Files that contain messages. The trace also covers Deno's caches, which may be very large. */
  const withMessages = new Set<number>();
  for (const { file, writes, position } of new IoTrace(record).next().syncs) {
    for (const { fileOffset, bytes } of writes) {
      for (const end of endsIn(files.write(file, fileOffset, bytes))) {
        if (!durable.has(end)) durable.set(end, position);
        withMessages.add(file);
      }
    }
  }
  const left = new Set([...withMessages].flatMap((file) => endsIn(files.contentOf(file))));
  const isDurable = (end: string, at: number) => durable.get(end)! <= at && left.has(end);
  const early = [...acknowledged]
    .filter(([id, at]) => !isDurable(`${id} `, at) || !isDurable(`${id};`, at))
    .map(([id, at]) => ({
      id,
      at,
      ends: [`${id} `, `${id};`].map((end) => [durable.get(end), left.has(end)]).join(),
    }));
  assert.deepEqual(early.slice(0, 3), [], `${early.length} of ${acknowledged.size} messages`);
}

function endsIn(bytes: Uint8Array): string[] {
  return new TextDecoder("latin1").decode(bytes).match(/t\/\d+:\d+[ ;]/g) ?? [];
}

const LOADS = { "many partitions": manyPartitions, "long messages": largeMessages };

for (const [name, load] of Object.entries(LOADS)) {
  await testOnBackends(
    `A node acknowledges a write only after it is synced, with ${name}`,
    (backend) => inFolder((folder) => checkSynced(backend, load, folder)),
    shim.ok ? null : shim.reason,
  );
}
