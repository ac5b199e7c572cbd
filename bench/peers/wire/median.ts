/**
 * The median, which is more robust than the mean for a few runs.
 *
 * @module
 */

/**
 * Returns the middle value, or the mean of the two middle values. Returns NaN for an empty list.
 */
export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  return (sorted[Math.ceil(middle) - 1]! + sorted[Math.floor(middle)]!) / 2;
}
