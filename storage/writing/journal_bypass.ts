/**
 * Decides whether *busy* logs, those with much data in a cycle (`cycle.ts`), bypass the journal and
 * write directly to their own extents.
 *
 * Data in the journal is later copied to the extents, so the bypass halves the bytes written. But
 * it takes one write per log instead of one per commit. It is faster if bandwidth limits the disk,
 * and slower if IOPS do. The store doesn't know its disk, so it alternates between two phases.
 * Their lengths are counted in *samples* of 32 commits (`bypassSampleCommits`).
 *
 * 1. **Journal phase.** Commits use the journal, at first for one sample. Their mean duration is
 *    the *baseline*.
 * 2. **Bypass phase.** Each commit adds its duration minus 115% of the baseline to the *excess*,
 *    which never falls below 0. The phase ends when the excess is above the *limit*, which is 32
 *    times the baseline, or after 128 samples. This is a CUSUM test (Page, "Continuous inspection
 *    schemes", 1954).
 *
 * If the bypass phase lasted less than 8 samples, the next journal phase is twice as long, up to
 * 128 samples. A longer bypass phase shortens it again.
 *
 * For example, the baseline is 4 ms, so commits may take 4.6 ms, and the limit is 128 ms:
 *
 * - If bypassing commits take 3 ms, the excess stays 0. After 4,096 of them, 32 commits measure the
 *   baseline again.
 * - If they take 8.6 ms, each adds 4 ms, and the 33rd ends the phase. The next 64 commits use the
 *   journal, and 128 after the next failure.
 *
 * @module
 */

/**
 * Factor by which a commit that bypasses the journal may be slower than the baseline, and still
 * count as better. A commit to the journal has an extra cost later, when its records are copied to
 * the extents.
 */
const TOLERANCE = 1.15;
/**
 * Logs stop bypassing the journal when the time that their commits have lost by it adds up to a
 * limit. One slow commit counts for at most this fraction of the limit, so that a single stall of
 * the disk can't end the bypass.
 */
const STEP_FRACTION_MAX = 1 / 4;
/** Maximum length of a phase, in samples. The load and the disk may have changed by then. */
const PHASE_SAMPLES_MAX = 128;
/** A bypass that lasts this many samples has succeeded, even if it fails afterwards. */
const SUCCESS_SAMPLES = 8;

/**
 * Alternates between phases with and without the journal. The cycle layout reports each commit with
 * busy logs.
 */
export class JournalBypass {
  isActive = false;
  readonly #sampleCommits: number;
  /** Length of the next journal phase, in samples. */
  #journalSamples = 1;
  /** Number of commits in the current phase. */
  #commits = 0;
  #baselineMs = 0;
  #excessMs = 0;

  /** @param sampleCommits Number of commits that make a measurement. */
  constructor(sampleCommits: number) {
    this.#sampleCommits = sampleCommits;
  }

  record(durationMs: number): void {
    const samples = ++this.#commits / this.#sampleCommits;
    if (!this.isActive) {
      this.#baselineMs += (durationMs - this.#baselineMs) /
        Math.min(this.#commits, this.#sampleCommits);
      if (samples >= this.#journalSamples) this.#switch();
      return;
    }
    const limitMs = this.#sampleCommits * this.#baselineMs;
    const stepMs = Math.min(durationMs - TOLERANCE * this.#baselineMs, STEP_FRACTION_MAX * limitMs);
    this.#excessMs = Math.max(0, this.#excessMs + stepMs);
    if (this.#excessMs <= limitMs && samples < PHASE_SAMPLES_MAX) return;
    const factor = samples < SUCCESS_SAMPLES ? 2 : SUCCESS_SAMPLES / samples;
    this.#journalSamples = Math.min(PHASE_SAMPLES_MAX, Math.max(1, factor * this.#journalSamples));
    this.#switch();
  }

  #switch(): void {
    this.isActive = !this.isActive;
    this.#commits = 0;
    this.#excessMs = 0;
  }
}
