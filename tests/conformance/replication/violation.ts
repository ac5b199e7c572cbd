/**
 * The errors for trace events that violate the specification.
 *
 * @module
 */

/** The specification does not allow the event in this state. The model is unchanged. */
export class RejectedEventError extends Error {
  override readonly name = "RejectedEventError";
  /** The violated rule, by its name in the specification if it has one. */
  readonly rule: string;

  constructor(rule: string, why: string) {
    super(`${rule}: ${why}`);
    this.rule = rule;
  }
}

/** A safety property does not hold after the event. */
export class ViolatedPropertyError extends Error {
  override readonly name = "ViolatedPropertyError";
  /** The property's name in `spec/WalrusProperties.tla`. */
  readonly rule: string;

  constructor(property: string, why: string) {
    super(`${property}: ${why}`);
    this.rule = property;
  }
}

/** Checks a guard of an action. @throws {RejectedEventError} */
export function need(condition: boolean, rule: string, why: string | (() => string)): void {
  if (!condition) throw new RejectedEventError(rule, typeof why === "string" ? why : why());
}

/** Checks a safety property. @throws {ViolatedPropertyError} */
export function hold(condition: boolean, property: string, why: () => string): void {
  if (!condition) throw new ViolatedPropertyError(property, why());
}
