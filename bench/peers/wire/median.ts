/**
 * The median, which says more of a few runs than their mean.
 *
 * @module
 */

/** Returns the number in the middle, or the mean of the two there. NaN: there are no numbers. */
export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  return (sorted[Math.ceil(middle) - 1]! + sorted[Math.floor(middle)]!) / 2;
}
