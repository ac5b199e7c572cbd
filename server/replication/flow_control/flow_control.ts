/**
 * The append windows of a node.
 *
 * @module
 */

import { LatencyBuckets } from "../../../storage/mod.ts";
import type { ClientWork } from "../../common/mod.ts";
import { defineLatency, type Metrics } from "../../metrics/mod.ts";
import { AppendWindow, type AppendWindowDeps } from "./append_window.ts";
import type { Flow } from "./flow.ts";
import { RECENT_MS, SMALL_BYTES_MAX } from "./limits.ts";

/** Owns the windows, and measures the waits of producers and mirrors. */
export class FlowControl {
  /** The window for replicas that this node copies from others. */
  readonly copies: AppendWindow;
  readonly #deps: AppendWindowDeps;
  readonly #windows: Map<number, AppendWindow> = new Map();
  readonly #waits = new LatencyBuckets();
  readonly #latencies = new LatencyBuckets();
  readonly #unslowedLatencies = new LatencyBuckets();
  readonly #saturation = { startMs: 0, lastMs: -Infinity };
  readonly metrics: Metrics = [
    defineLatency("walrus_produce_duration_seconds", {
      help:
        "Time from accepting a batch until it is committed, including admission and forwarding.",
      histogram: () => this.#latencies.snapshot(),
    }),
    defineLatency("walrus_produce_fair_duration_seconds", {
      help:
        "The produce duration, without the connections that are slowed for exceeding their share.",
      histogram: () => this.#unslowedLatencies.snapshot(),
    }),
    defineLatency("walrus_produce_admission_wait_seconds", {
      help: "Wait of the appends that this node held back, because it could not commit them soon.",
      histogram: () => this.#waits.snapshot(),
    }),
  ];

  constructor(
    { clock, nodeId, store, work }: Pick<AppendWindowDeps, "clock" | "store"> & {
      nodeId: number;
      work: ClientWork;
    },
  ) {
    this.#deps = {
      clock,
      store,
      light: { lastMs: -Infinity },
      onFull: () => this.#onSaturated(),
      onWaited: (waitMs) => this.#onWaited(waitMs),
      onEnded: (delayMs) => work.addDelay(delayMs),
    };
    this.copies = new AppendWindow({ ...this.#deps, onFull() {}, onWaited() {}, onEnded() {} });
    const own = new AppendWindow({
      ...this.#deps,
      onWaited: (waitMs) => {
        work.addWait(waitMs);
        this.#onWaited(waitMs);
      },
      onEnded: (delayMs, lengthBytes) => work.addAppend(delayMs, lengthBytes),
    });
    this.#windows.set(nodeId, own);
  }

  /**
   * Each leader has a window of its own, so that a failed one holds up no appends to the others.
   */
  windowOf(leader: number): AppendWindow {
    return this.#windows.get(leader) ??
      this.#windows.getOrInsert(leader, new AppendWindow(this.#deps));
  }

  /** For how long appends have kept waiting, in milliseconds. 0 if they don't wait now. */
  get saturatedMs(): number {
    const { lastMs, startMs } = this.#saturation;
    return this.#deps.clock.nowMs() - lastMs > RECENT_MS ? 0 : Math.round(lastMs - startMs);
  }

  /**
   * Whether batches of two flows (client connections) may be merged into one append of
   * `sharedBytes`. A merged append waits or is dropped as a unit, and counts against only one
   * flow's fair share. So different flows are merged only if neither has hung up, and one of these
   * holds:
   *
   * - No append has recently had to wait.
   * - Both flows are within their share, and the append is small. Without the size limit, a flow
   *   that always joins another's append could send any amount and never be slowed.
   */
  mayShare(first: Flow, second: Flow, sharedBytes: number): boolean {
    if (first === second) return true;
    if (first.isGone || second.isGone) return false;
    if (!first.isHeavy && !second.isHeavy && sharedBytes <= SMALL_BYTES_MAX) return true;
    return this.#deps.clock.nowMs() - this.#saturation.lastMs > RECENT_MS;
  }

  /** Records a committed append, whose first batch arrived at `arrivedMs`. */
  onCommitted({ slowedMs }: Flow, arrivedMs: number): void {
    const latencyMs = this.#deps.clock.nowMs() - arrivedMs;
    this.#latencies.add(latencyMs);
    if (arrivedMs - slowedMs > RECENT_MS) this.#unslowedLatencies.add(latencyMs);
  }

  #onWaited(waitMs: number): void {
    this.#waits.add(waitMs);
    this.#onSaturated();
  }

  #onSaturated(): void {
    const nowMs = this.#deps.clock.nowMs();
    if (nowMs - this.#saturation.lastMs > RECENT_MS) this.#saturation.startMs = nowMs;
    this.#saturation.lastMs = nowMs;
  }
}
