/**
 * Decides whether busy logs bypass the journal. That halves the bytes written, but takes one write
 * per log instead of one per commit. Which is faster depends on the disk's limits on bandwidth and
 * IOPS, so both ways are measured.
 *
 * A few commits use the journal, and their mean duration is the baseline. Then commits bypass the
 * journal until their excess over the baseline adds up (a CUSUM test: Page, "Continuous inspection
 * schemes", 1954). Each such failure doubles the number of commits that use the journal next.
 *
 * @module
 */

/**
 * Factor by which a bypassing commit may exceed the baseline. It leaves no work for later, unlike a
 * journal commit.
 */
const TOLERANCE = 1.15;
/**
 * Maximum that one commit adds to the excess, as a fraction of the limit. One stall of the disk
 * proves nothing.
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
