import assert from "node:assert/strict";
import type { DurableResult } from "../../ffi/mod.ts";
import type { DiskWrite } from "../../world/mod.ts";
import { OpenFile } from "./open_file.ts";
import { InlineCommits, type InlineOutcome } from "./native_disk.ts";

const BYTES = 4096;

/** A writer whose writes are completed manually by the test. */
class HandWriter {
  readonly fd = 7;
  starts = 0;
  isClosed = false;
  /** The return value of `start`. */
  atOnce: DurableResult = "running";
  later: DurableResult = "running";
  #finish: ((result: DurableResult) => void) | null = null;
  start(): DurableResult {
    this.starts++;
    return this.atOnce;
  }
  result(): DurableResult {
    return this.later;
  }
  finished(): Promise<DurableResult> {
    return new Promise((resolve) => this.#finish = resolve);
  }
  finish(result: DurableResult): void {
    this.#finish!(result);
  }
  close(): void {
    this.isClosed = true;
  }
}

function newFile(): OpenFile {
  return new OpenFile("data", { handle: 3, directFd: 4, syncFd: 4, id: null, sizeBytes: 1 << 20 });
}

function writeTo(file: OpenFile, length = BYTES): DiskWrite {
  return { file, fileOffset: 0, buffer: new Uint8Array(length), bufferOffset: 0, length };
}

function newScene({ isWatched }: { isWatched: boolean }) {
  const writer = new HandWriter();
  let onReady = () => {};
  const watcher = {
    watch(fd: number, handler: () => void): () => void {
      assert.equal(fd, writer.fd);
      onReady = handler;
      return () => onReady = () => assert.fail("it is not watched any more");
    },
  };
  const scheduler: (() => void)[] = [];
  const commits = new InlineCommits({
    writer,
    watcher: isWatched ? watcher : null,
    clock: {
      nowMs: () => 0,
      soon: (task) => {
        scheduler.push(task);
      },
    },
  });
  const outcomes: InlineOutcome[] = [];
  const start = (file: OpenFile, write = writeTo(file)) =>
    commits.start([write], [file], (outcome) => outcomes.push(outcome));
  return { writer, commits, outcomes, scheduler, start, ready: () => onReady() };
}

Deno.test("InlineCommits.start() accepts a single small write to the file that is synced", () => {
  const { writer, commits, start } = newScene({ isWatched: true });
  const file = newFile();
  const write = writeTo(file);
  const fail = () => assert.fail("it was not started");
  assert(!commits.start([write, write], [file], fail));
  assert(!commits.start([], [file], fail));
  assert(!commits.start([write], [], fail));
  assert(!commits.start([write], [newFile()], fail));
  assert(!start(file, writeTo(file, 1 << 20)));
  assert.equal(writer.starts, 0);
  writer.atOnce = "refused";
  assert(!start(file));
  writer.atOnce = "running";
  assert(start(file));
});

Deno.test("InlineCommits reports a commit when the watcher polls its result", () => {
  const { writer, commits, outcomes, start, ready } = newScene({ isWatched: true });
  const file = newFile();
  ready();
  assert(start(file));
  ready();
  assert.deepEqual(outcomes, [], "the watcher was wrong");
  writer.later = "done";
  ready();
  ready();
  assert.deepEqual(outcomes, ["done"]);
  writer.atOnce = "done";
  assert(start(file));
  assert.deepEqual(outcomes, ["done", "done"]);
  ready();
  commits.close();
  assert(writer.isClosed);
  assert.throws(ready, /not watched/);
});

Deno.test("InlineCommits without a watcher waits inline, and on another thread if the write is slow", async () => {
  const { writer, outcomes, start } = newScene({ isWatched: false });
  const file = newFile();
  writer.atOnce = "done";
  assert(start(file));
  assert.deepEqual(outcomes, ["done"]);
  writer.atOnce = "running";
  assert(start(file));
  assert.deepEqual(outcomes, ["done"]);
  writer.finish("done");
  for (let depth = 0; depth < 4; depth++) await undefined;
  assert.deepEqual(outcomes, ["done", "done"]);
  assert(!start(file), "the next one is a long commit");
});

Deno.test("InlineCommits retries a write whose failure is not a disk error, but never a sync", () => {
  const [EINTR, EIO, EAGAIN, EINVAL, ENOSPC] = [4, 5, 11, 22, 28];
  for (
    const { op, errno, isFinal } of [
      { op: "write", errno: EIO, isFinal: true },
      { op: "write", errno: ENOSPC, isFinal: true },
      { op: "write", errno: EINTR, isFinal: false },
      { op: "write", errno: EAGAIN, isFinal: false },
      { op: "write", errno: EINVAL, isFinal: false },
      { op: "sync", errno: EIO, isFinal: true },
      { op: "sync", errno: EINTR, isFinal: true },
      { op: "sync", errno: EINVAL, isFinal: true },
    ] as const
  ) {
    const { writer, outcomes, start } = newScene({ isWatched: true });
    const file = newFile();
    writer.atOnce = { op, errno };
    assert(start(file));
    assert.deepEqual(outcomes, [isFinal ? { op, errno } : "repeat"]);
    const isRefused = op === "write" && errno === EINVAL;
    assert.equal(
      start(file),
      !isRefused,
      "a file system that rejects such writes is not tried again",
    );
  }
});
