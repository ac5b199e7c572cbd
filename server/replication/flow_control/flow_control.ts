/**
 * The append windows of a node.
 *
 * @module
 */

import { LatencyBuckets } from "../../../storage/mod.ts";
import type { ClientWork } from "../../common/mod.ts";
import { defineLatency, type Metrics } from "../../metrics/mod.ts";
import { AppendWindow, type AppendWindowDeps } from "./append_window.ts";

/** Time without a wait that ends a period of saturation, in milliseconds. */
const SATURATION_GAP_MS = 2000;

/** Owns the windows, and measures the waits of producers and mirrors. */
export class FlowControl {
  /** The window for replicas that this node copies from others. */
  readonly copies: AppendWindow;
  readonly #deps: AppendWindowDeps;
  readonly #windows: Map<number, AppendWindow> = new Map();
  readonly #waits = new LatencyBuckets();
  readonly #saturation = { startMs: 0, lastMs: -Infinity };
  readonly metrics: Metrics = [
    defineLatency("walrus_produce_admission_wait_seconds", {
      help: "Wait of the appends that this node held back, because it could not commit them soon.",
      histogram: () => this.#waits.snapshot(),
    }),
  ];

  constructor(
    { clock, store, work }: Pick<AppendWindowDeps, "clock" | "store"> & { work: ClientWork },
  ) {
    this.#deps = {
      clock,
      store,
      light: { lastMs: -Infinity },
      onWaited: (waitMs) => this.#onWaited(waitMs),
      onEnded: (delayMs) => work.addDelay(delayMs),
    };
    this.copies = new AppendWindow({ ...this.#deps, onWaited: () => {}, onEnded: () => {} });
  }

  /** Each leader has a window of its own, so that a failed one holds up no appends to the others. */
  windowOf(leader: number): AppendWindow {
    return this.#windows.get(leader) ??
      this.#windows.getOrInsert(leader, new AppendWindow(this.#deps));
  }

  /** For how long appends have kept waiting, in milliseconds. 0 if they don't wait now. */
  get saturatedMs(): number {
    const { lastMs, startMs } = this.#saturation;
    return this.#deps.clock.nowMs() - lastMs > SATURATION_GAP_MS ? 0 : Math.round(lastMs - startMs);
  }

  #onWaited(waitMs: number): void {
    const nowMs = this.#deps.clock.nowMs();
    this.#waits.add(waitMs);
    if (nowMs - this.#saturation.lastMs > SATURATION_GAP_MS) this.#saturation.startMs = nowMs;
    this.#saturation.lastMs = nowMs;
  }
}
