/**
 * Suggests the closest match for a mistyped word.
 *
 * @module
 */

/** Maximum edit distance of a suggestion. */
const EDITS_MAX = 2;

/**
 * Returns the candidate most similar to `word`, ignoring case, or `undefined` if none is similar.
 */
export function nearest(word: string, candidates: readonly string[]): string | undefined {
  const lower = word.toLowerCase();
  const prefixMatches = candidates.filter((candidate) => candidate.toLowerCase().startsWith(lower));
  if (prefixMatches.length > 0 && lower !== "") return prefixMatches[0];
  let best: string | undefined;
  let bestEdits = EDITS_MAX + 1;
  for (const candidate of candidates) {
    const edits = editDistance(lower, candidate.toLowerCase());
    if (edits < bestEdits && edits < candidate.length) {
      best = candidate;
      bestEdits = edits;
    }
  }
  return best;
}

/** Returns the Levenshtein distance between `from` and `to`. */
function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, i) => i);
  for (let i = 1; i <= from.length; i++) {
    const next = [i];
    for (let j = 1; j <= to.length; j++) {
      const substitutionCost = row[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1);
      next.push(Math.min(substitutionCost, row[j]! + 1, next[j - 1]! + 1));
    }
    row = next;
  }
  return row[to.length]!;
}
