/**
 * Transfers snapshots in chunks (paper §7, figure 13). The receiver requests the next offset, so an
 * interrupted transfer resumes where it stopped. A new leader or a new snapshot restarts the
 * transfer.
 *
 * @module
 */

import { assert, concatBytes } from "../world/mod.ts";
import type { CoreState } from "./core_state.ts";
import type { Snapshot, SnapshotChunk, SnapshotReply } from "./messages.ts";
import type { Progress } from "./progress.ts";

/** Starts a transfer to a follower that needs compacted entries. */
export function startSnapshot(state: CoreState, id: number, progress: Progress): void {
  assert(state.snapshot !== null, "a snapshot covers compacted entries");
  progress.becomeSnapshot(state.snapshot);
  sendSnapshotChunk(state, id, progress);
}

/**
 * Sends the next chunk. After the last chunk, resends it, because the reply reveals the follower's
 * state.
 */
function sendSnapshotChunk(state: CoreState, id: number, progress: Progress): void {
  const snapshot = progress.snapshot!;
  const chunkBytes = state.limits.snapshotChunkBytes;
  const totalBytes = snapshot.data.length;
  const offset = progress.snapshotOffset < totalBytes || totalBytes === 0
    ? progress.snapshotOffset
    : Math.floor((totalBytes - 1) / chunkBytes) * chunkBytes;
  progress.chunkAgeTicks = 0;
  state.send({
    type: "SnapshotChunk",
    to: id,
    index: snapshot.index,
    indexTerm: snapshot.term,
    config: snapshot.config,
    totalBytes,
    offset,
    data: snapshot.data.subarray(offset, offset + chunkBytes),
  });
}

/** Leader only: advances the chunk timers by one tick, and resends chunks that got no reply. */
export function tickSnapshots(state: CoreState): void {
  for (const [id, progress] of state.progress) {
    if (progress.state !== "snapshot") continue;
    if (++progress.chunkAgeTicks >= state.limits.electionTicks) {
      sendSnapshotChunk(state, id, progress);
    }
  }
}

export function handleSnapshotReply(state: CoreState, reply: SnapshotReply): void {
  const progress = state.progress.get(reply.from);
  if (progress === undefined) return;
  progress.onContact();
  const snapshot = progress.snapshot;
  if (snapshot === null || snapshot.index !== reply.index) return;
  if (reply.nextOffset > snapshot.data.length) return;
  // The follower asks for the chunk that was just sent, so its reply is probably a duplicate.
  // Ignore it. If the chunk was really lost, a later tick resends it.
  if (reply.nextOffset === progress.snapshotOffset) return;
  progress.snapshotOffset = reply.nextOffset;
  // If the snapshot is complete, the follower acknowledges it when it is durable.
  if (reply.nextOffset < snapshot.data.length) sendSnapshotChunk(state, reply.from, progress);
}

/** Follower only: handles a snapshot chunk from the current leader. */
export function handleSnapshotChunk(state: CoreState, chunk: SnapshotChunk): void {
  const { log } = state;
  if (chunk.index <= log.committed) {
    state.incoming = null;
    return state.acknowledge(chunk.from, log.committed);
  }
  if (log.termAt(chunk.index) === chunk.indexTerm) {
    // The log already has these entries. Skip the snapshot and retain the later entries (figure 13,
    // step 6).
    state.incoming = null;
    log.commitTo(chunk.index);
    return state.acknowledge(chunk.from, chunk.index);
  }
  const receivedBytes = receive(state, chunk);
  if (receivedBytes < chunk.totalBytes || state.incoming === null) {
    return state.send({
      type: "SnapshotReply",
      to: chunk.from,
      index: chunk.index,
      nextOffset: receivedBytes,
    });
  }
  const data = concatBytes(state.incoming.chunks);
  state.incoming = null;
  install(state, { index: chunk.index, term: chunk.indexTerm, config: chunk.config, data });
  state.acknowledge(chunk.from, chunk.index);
}

/**
 * Returns the complete snapshot if this chunk completes it, or `null`. Does not change the state.
 */
export function snapshotCompletedBy(
  { incoming, log, term }: Pick<CoreState, "incoming" | "log" | "term">,
  chunk: SnapshotChunk,
): Uint8Array | null {
  const chunks = isChunkOf(incoming, chunk) ? incoming!.chunks : [];
  const receivedBytes = chunks.length > 0 ? incoming!.receivedBytes : 0;
  const isEnd = chunk.offset === receivedBytes &&
    receivedBytes + chunk.data.length === chunk.totalBytes;
  const isWanted = chunk.term >= term && chunk.index > log.committed;
  return isEnd && isWanted ? concatBytes([...chunks, chunk.data]) : null;
}

/**
 * Chunks from different leaders must not be mixed, because their snapshots at one index may differ
 * in encoding.
 */
function isChunkOf(incoming: CoreState["incoming"], chunk: SnapshotChunk): boolean {
  return incoming !== null && incoming.leaderTerm === chunk.term &&
    incoming.index === chunk.index && incoming.indexTerm === chunk.indexTerm &&
    incoming.totalBytes === chunk.totalBytes;
}

/** Stores the chunk if it is the next one. Returns the number of bytes received so far. */
function receive(state: CoreState, chunk: SnapshotChunk): number {
  let incoming = state.incoming;
  if (incoming === null || !isChunkOf(incoming, chunk)) {
    if (chunk.offset !== 0) {
      state.incoming = null;
      return 0;
    }
    state.incoming = {
      leaderTerm: chunk.term,
      index: chunk.index,
      indexTerm: chunk.indexTerm,
      totalBytes: chunk.totalBytes,
      chunks: [],
      receivedBytes: 0,
    };
    incoming = state.incoming;
  }
  if (chunk.offset === incoming.receivedBytes) {
    incoming.chunks.push(chunk.data);
    incoming.receivedBytes += chunk.data.length;
  }
  return incoming.receivedBytes;
}

/** Replaces the log, the configuration and the state machine's state with the snapshot. */
function install(state: CoreState, snapshot: Snapshot): void {
  state.log.reset(snapshot);
  state.configs.onReset({ index: snapshot.index, config: snapshot.config });
  state.snapshot = snapshot;
  state.snapshotToPersist = { snapshot, installed: true };
  state.snapshotToInstall = snapshot;
}
