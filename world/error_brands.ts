/**
 * Makes `instanceof` work for our errors even if a program has loaded the package twice.
 *
 * Next.js, for example, bundles `instrumentation.js` and each route separately. A client from the
 * first bundle then throws an `UnknownTopicError` that is no instance of the route's class.
 *
 * Each class therefore gets a *brand*: a property of its prototype, whose key is a symbol of the
 * global registry (`Symbol.for`). Both copies of a class have the same brand, and subclasses
 * inherit it. `instanceof` tests for the brand.
 *
 * @module
 */

type ErrorClass = abstract new (...args: never[]) => Error;

/**
 * Makes `instanceof` work across two copies of each class, by marking its prototype with a global
 * symbol. The symbol is named after the class's key in `classes`, because a minifier may change the
 * class's own name.
 *
 * @param scope Distinguishes these classes from others of the same name.
 */
export function brandErrors(scope: string, classes: Readonly<Record<string, ErrorClass>>): void {
  for (const [name, type] of Object.entries(classes)) {
    const brand = Symbol.for(`${scope}.${name}`);
    if (Object.hasOwn(type.prototype, brand)) continue;
    Object.defineProperty(type.prototype, brand, { value: true });
    Object.defineProperty(type, Symbol.hasInstance, {
      configurable: true, // like any static method
      value(this: ErrorClass, value: unknown): boolean {
        // A subclass without a brand inherits this method, and must not match its siblings.
        if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
        return typeof value === "object" && value !== null && brand in value;
      },
    });
  }
}
