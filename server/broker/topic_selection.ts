/**
 * Selects one page from a large list of names without sorting the whole list.
 *
 * @module
 */

/** Filter and page of a topic listing. */
export interface TopicSelection {
  /** Substring that a name must contain. */
  readonly search: string;
  /** Page cursor: only names that sort after it are returned. */
  readonly after: string;
  /** Maximum number of names to return. */
  readonly limit: number;
  /** Authorization filter. By default all topics are visible. */
  readonly isVisible?: (topic: string) => boolean;
}

/** Returns the page and the total number of matches. `names` can be in any order. */
export function selectNames(
  names: Iterable<string>,
  { after, isVisible = () => true, limit, search }: TopicSelection,
): { names: string[]; total: number; hasMore: boolean } {
  const term = search.toLowerCase();
  let total = 0;
  let following = 0;
  let first: string[] = [];
  for (const name of names) {
    if (!name.toLowerCase().includes(term) || !isVisible(name)) continue;
    total++;
    if (name <= after) continue;
    following++;
    first.push(name);
    if (first.length >= 4 * limit) first = first.sort().slice(0, limit);
  }
  return { names: first.sort().slice(0, limit), total, hasMore: following > limit };
}
