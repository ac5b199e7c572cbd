/**
 * Decides which values of an application are stored as JSON.
 *
 * @module
 */

/** Returns whether the value is a plain object, an array, a finite number or a boolean. */
export function isJson(value: unknown): boolean {
  return isPlain(value) || Array.isArray(value) || Number.isFinite(value) ||
    typeof value === "boolean";
}

/** ⛔ Excludes promises, maps and buffers, whose JSON is `{}`. */
export function isPlain(value: unknown): value is object {
  return typeof value === "object" && Object.prototype.toString.call(value) === "[object Object]";
}
