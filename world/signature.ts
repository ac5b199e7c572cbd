/**
 * Validates the arguments of the library's and the client's public calls. JavaScript callers have
 * no type checker, so a misplaced value or a misspelled option would otherwise select a default.
 *
 * @module
 */

/** The accepted values of a parameter or an option. */
export interface Rule {
  /** Completes the sentence "… must be". */
  readonly expected: string;
  readonly accepts: (value: unknown) => boolean;
  /** The rules for an object's fields. Other fields are rejected. */
  readonly fields?: ReadonlyMap<string, Rule>;
}

/** Maximum length of a string in an error message, in UTF-16 code units. */
const EXCERPT_LENGTH_MAX = 40;

/** The parameters of one public call. */
export class Signature {
  readonly #usage: string;
  readonly #names: string[];
  readonly #rules: Rule[];
  readonly #hasSecrets: boolean;

  /**
   * Describes the parameters of one public function, so that its arguments can be validated.
   *
   * @param usage An example of a correct call, which each error shows.
   * @param parameters The accepted values of each parameter, in order.
   * @param options With `hasSecrets`, errors show types instead of values.
   */
  constructor(usage: string, parameters: Record<string, Rule>, { hasSecrets = false } = {}) {
    this.#usage = usage;
    this.#names = Object.keys(parameters);
    this.#rules = Object.values(parameters);
    this.#hasSecrets = hasSecrets;
  }

  /** @throws {TypeError} if an argument is invalid, or there are too many. */
  validate(values: ArrayLike<unknown>): void {
    const error = this.errorOf(values);
    if (error !== null) throw error;
  }

  /** Like {@link validate}, but returns the error, or `null`. */
  errorOf(values: ArrayLike<unknown>): TypeError | null {
    const rules = this.#rules;
    for (let i = 0; i < rules.length; i++) {
      const problem = this.#problemOf(values[i], rules[i]!);
      if (problem !== null) return this.error(this.#names[i] + problem);
    }
    if (values.length === rules.length + 2 && isArrayCallback(values)) return null;
    for (let i = rules.length; i < values.length; i++) {
      if (values[i] !== undefined) return this.error("too many arguments");
    }
    return null;
  }

  /** Creates an error that states the problem and shows the correct call. */
  error(problem: string): TypeError {
    return new TypeError(`Invalid call: ${problem}. Usage: ${this.#usage}`);
  }

  /**
   * Returns the text that follows the value's name in the error, or `null` if the value is valid.
   */
  #problemOf(value: unknown, { accepts, expected, fields }: Rule): string | null {
    if (!accepts(value)) return ` must be ${expected}, not ${this.#describe(value)}`;
    if (fields === undefined || !isRecord(value)) return null;
    for (const name of Object.keys(value)) {
      if (!fields.has(name)) return `.${name} is unknown (known: ${[...fields.keys()].join(", ")})`;
    }
    for (const [name, rule] of fields) {
      const problem = this.#problemOf(value[name], rule);
      if (problem !== null) return `.${name}${problem}`;
    }
    return null;
  }

  #describe(value: unknown): string {
    if (value === undefined || value === null) return String(value);
    if (this.#hasSecrets || typeof value === "object" || typeof value === "function") {
      return `this ${Object.prototype.toString.call(value).slice("[object ".length, -1)}`;
    }
    if (typeof value === "string") return JSON.stringify(value.slice(0, EXCERPT_LENGTH_MAX));
    return typeof value === "bigint" ? `${value}n` : String(value);
  }
}

/**
 * Whether the last arguments are an element, its index and its array, as `Array.map()` passes them.
 */
function isArrayCallback(values: ArrayLike<unknown>): boolean {
  const [element, index, array] = Array.from(values).slice(-3);
  return Array.isArray(array) && typeof index === "number" && array[index] === element;
}

/**
 * Returns whether the value is an object, but no built-in one such as an array, a `Map` or a
 * promise.
 */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && Object.prototype.toString.call(value) === "[object Object]";
}

/** Creates a rule. */
export function rule(expected: string, accepts: Rule["accepts"]): Rule {
  return { expected, accepts };
}

/** Accepts an object with these fields. The type checker requires a rule for each field of `T`. */
export function objectOf<T>(fields: Record<keyof T, Rule>): Rule {
  return { ...rule("an object", isRecord), fields: new Map(Object.entries<Rule>(fields)) };
}

/** Like {@link objectOf}, but the object and each field may be `undefined`. */
export function optionsOf<T>(fields: Record<keyof T, Rule>): Rule {
  const entries = Object.entries<Rule>(fields).map(([name, field]) => [name, optional(field)]);
  return optional(objectOf<T>(Object.fromEntries(entries)));
}

/** Also accepts `undefined`. */
export function optional(required: Rule): Rule {
  return { ...required, accepts: (value) => value === undefined || required.accepts(value) };
}

/** Accepts a number from `min` to `Infinity`. */
export function atLeast(min: number): Rule {
  return rule(`a number of at least ${min}`, (value) => typeof value === "number" && value >= min);
}

/** Common rules. */
export const is = {
  /** For a value that the call validates itself. */
  any: rule("any value", () => true),
  boolean: rule("true or false", (value) => typeof value === "boolean"),
  function: rule("a function", (value) => typeof value === "function"),
  integer: rule("an integer", Number.isInteger),
  /** Includes `NaN`, so the call must validate the range. */
  number: rule("a number", (value) => typeof value === "number"),
  object: rule("an object", isRecord),
  // `instanceof` would reject a signal from another realm.
  signal: rule("an AbortSignal", (value) => "aborted" in Object(value)),
  string: rule("a string", (value) => typeof value === "string"),
} as const;
