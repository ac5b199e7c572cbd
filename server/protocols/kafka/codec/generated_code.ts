/**
 * Turns a schema into one JavaScript function per version, at its first use. V8 can optimize such a
 * function for the message's own objects. An interpreter of all schemas has to look up each field
 * by its name.
 *
 * ⛔ The source text comes only from the schemas in this repository, and never from a message.
 *
 * @module
 */

import { type Layout, layoutOf, type MessageVersion } from "./layout.ts";
import type { Fields } from "./schema.ts";

/** Number of elements that are encoded or decoded between yields. */
export const ELEMENTS_PER_STEP = 2000;
/** The statement that ends an array element. */
export const END_OF_ELEMENT = `if (++stepped % ${ELEMENTS_PER_STEP} === 0) yield;`;

/** The names that one generated function uses. */
export class Scope {
  readonly #constants: unknown[] = [];
  #variables = 0;

  constructor(readonly version: number, readonly isFlexible: boolean) {}

  /** Returns an unused variable name. */
  variable(): string {
    return `v${this.#variables++}`;
  }

  /** Returns the name by which the code refers to a value. */
  constant(value: unknown): string {
    return `c${this.#constants.push(value) - 1}`;
  }

  evaluate(source: string): unknown {
    const names = this.#constants.map((_, index) => `c${index}`);
    return new Function(...names, `"use strict"; return ${source}`)(...this.#constants);
  }
}

/**
 * Returns a cache of the functions whose source `generate` returns. Check a client's version before
 * the lookup.
 */
export function generatedFunctions<Generated>(
  generate: (layout: Layout, scope: Scope) => string,
): (fields: Fields, version: MessageVersion) => Generated {
  const bySchema = new WeakMap<Fields, Generated[]>();
  return (fields, { isFlexible, version }) => {
    const byVersion = bySchema.getOrInsertComputed(fields, () => []);
    const index = 2 * version + Number(isFlexible);
    if (byVersion[index] !== undefined) return byVersion[index];
    const scope = new Scope(version, isFlexible);
    const generated = scope.evaluate(generate(layoutOf(fields), scope)) as Generated;
    byVersion[index] = generated;
    return generated;
  };
}
