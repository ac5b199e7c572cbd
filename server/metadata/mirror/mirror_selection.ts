/**
 * Matches topic names against the patterns of mirrors.
 *
 * @module
 */

import { RE2JS } from "re2js";
import { RejectedError } from "../../common/mod.ts";
import type { MirrorInfo, MirrorSpec } from "./mirror_info.ts";

type Selector = (topic: string) => boolean;

/**
 * Returns a test for the names that a spec selects.
 * @throws {RejectedError} if a pattern is invalid.
 */
export function selectorOf(spec: MirrorSpec): Selector {
  const include = compile(spec.include);
  const exclude = compile(spec.exclude);
  return (topic) => include.matches(topic) && !exclude.matches(topic);
}

/** Caches the compiled patterns, because clients ask for a missing topic again and again. */
export class MirrorSelectors {
  readonly #selectors = new WeakMap<MirrorSpec, Selector>();

  /**
   * Returns the name of a mirror that would copy a source topic of this name, now or after a pause.
   */
  find(mirrors: ReadonlyMap<string, MirrorInfo>, topic: string): string | undefined {
    return mirrors.values().find(({ isPromoted, promoted, spec }) =>
      !isPromoted && !promoted.has(topic) &&
      this.#selectors.getOrInsertComputed(spec, selectorOf)(topic)
    )?.spec.name;
  }
}

/**
 * Returns a test for the names that a spec excludes. Their existing copies stay, but no longer
 * follow the source.
 */
export function excluderOf(spec: MirrorSpec): (topic: string) => boolean {
  const exclude = compile(spec.exclude);
  return (topic) => exclude.matches(topic);
}

function compile(pattern: string): RE2JS {
  try {
    return RE2JS.compile(pattern);
  } catch (error) {
    const reason = (error as Error).message;
    throw new RejectedError(
      `invalid topic pattern ${pattern}: ${reason}. Use a regular expression, such as orders.*|payments`,
    );
  }
}
