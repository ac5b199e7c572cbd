/**
 * The comparison of a search, which ignores case.
 *
 * @module
 */

/**
 * Folds case, and composes accents. Upper case turns ß into SS. Final sigma is normalized, because
 * it depends on the next letter. İ would keep its dot.
 */
export function foldCase(text: string): string {
  return text.toLowerCase().toUpperCase().toLowerCase().replaceAll("ς", "σ")
    .replaceAll("i\u0307", "i").normalize();
}
