/**
 * Decodes all Kafka messages by their schemas. `layout.ts` shows the bytes.
 *
 * @module
 */

import { MalformedError, type Steps } from "../../../../world/mod.ts";
import { END_OF_ELEMENT, generatedFunctions, type Scope } from "./generated_code.ts";
import {
  type FieldLayout,
  isInVersion,
  isStruct,
  type Layout,
  type MessageVersion,
  STRING_BYTES_MAX,
  type TypeLayout,
} from "./layout.ts";
import type { Decoded, Fields } from "./schema.ts";
import type { WireReader } from "../../../../wire/kafka_types.ts";

/**
 * Maximum number of array elements in one message, across all arrays. A decoded element is many
 * times larger than its encoding, so the message size alone doesn't bound memory. The limit exceeds
 * the number of partitions in a cluster.
 */
export const ELEMENTS_MAX = 100_000;

/**
 * Decodes one message. `bytes` and `records` fields are views of the reader's buffer. Fields that
 * are absent in this version get their default values.
 *
 * @throws {MalformedError}
 */
export function decodeFieldsInSteps<F extends Fields>(
  fields: F,
  reader: WireReader,
  version: MessageVersion & { readonly elementsMax?: number },
): Steps<Decoded<F>> {
  const sized = new SizedReader(reader, version);
  return decoderOf(fields, version)(reader, sized) as Steps<Decoded<F>>;
}

const decoderOf = generatedFunctions<(reader: WireReader, sized: SizedReader) => Steps<unknown>>((
  layout,
  scope,
) => `function* decode(reader, sized) {
      let stepped = 0, message;
      ${structCode(layout, { scope, target: "message" })}
      return message;
    }`);

/** The variable to which the generated statements assign the decoded value. */
interface Assignment {
  readonly scope: Scope;
  readonly target: string;
}

function structCode(layout: Layout, { scope, target }: Assignment): string {
  let reads = "";
  let tags = "";
  let properties = "";
  for (const field of layout) {
    const variable = scope.variable();
    reads += `let ${variable} = ${scope.constant(field.missing)};`;
    properties += `${field.name}: ${variable},`;
    if (!isInVersion(field, scope.version)) continue;
    const read = fieldCode(field, { scope, target: variable });
    if (field.tag < 0) reads += read;
    else tags += `if (tag === ${field.tag}) { ${read} } else `;
  }
  const tagged = `for (let left = reader.unsigned(); left > 0; left--) {
    const tag = reader.unsigned(), length = reader.unsigned();
    ${tags} reader.raw(length);
  }`;
  return `${reads} ${scope.isFlexible ? tagged : ""} ${target} = { ${properties} };`;
}

function fieldCode({ name, nullableSince, type }: FieldLayout, assignment: Assignment): string {
  const { scope, target } = assignment;
  const read = valueCode(type, assignment);
  if (scope.version < nullableSince) {
    return `${read} if (${target} === null) sized.fail('Non-nullable field "${name}" is null');`;
  }
  return isStruct(type) ? `if (reader.int8() < 0) ${target} = null; else { ${read} }` : read;
}

function valueCode(type: TypeLayout, { scope, target }: Assignment): string {
  if (type === "string") return `${target} = sized.string();`;
  if (type === "bytes" || type === "records") return `${target} = sized.bytes();`;
  if (typeof type === "string") return `${target} = reader.${type}();`;
  if ("struct" in type) return structCode(type.struct, { scope, target });
  const count = scope.variable();
  const element = scope.variable();
  // The array grows as its elements are decoded, because the count is untrusted.
  return `const ${count} = sized.count();
    ${target} = ${count} < 0 ? null : [];
    for (let index = 0, ${element}; index < ${count}; index++) {
      ${valueCode(type.element, { scope, target: element })}
      ${target}.push(${element} ?? sized.fail("Null array element"));
      ${END_OF_ELEMENT}
    }`;
}

/**
 * Reads the types that begin with a length, and enforces their limits. Called by the generated
 * code.
 */
class SizedReader {
  readonly #reader: WireReader;
  readonly #isFlexible: boolean;
  readonly #elementsMax: number;
  #elements = 0;

  constructor(
    reader: WireReader,
    { elementsMax = ELEMENTS_MAX, isFlexible }: { elementsMax?: number; isFlexible: boolean },
  ) {
    this.#elementsMax = elementsMax;
    this.#reader = reader;
    this.#isFlexible = isFlexible;
  }

  string(): string | null {
    const length = this.#length(true);
    if (length <= STRING_BYTES_MAX) return length < 0 ? null : this.#reader.text(length);
    throw new MalformedError(`String of ${length} bytes exceeds the limit of ${STRING_BYTES_MAX}.`);
  }

  bytes(): Uint8Array | null {
    const length = this.#length(false);
    return length < 0 ? null : this.#reader.raw(length);
  }

  /** Reads an array's element count, or -1 for null. */
  count(): number {
    const count = this.#length(false);
    this.#elements += Math.max(0, count);
    if (this.#elements <= this.#elementsMax) return count;
    throw new MalformedError(`Message exceeds the limit of ${this.#elementsMax} array elements.`);
  }

  fail(problem: string): never {
    throw new MalformedError(`${problem} near byte ${this.#reader.at}.`);
  }

  /** Reads a length or a count, or -1 for null. */
  #length(isShort: boolean): number {
    const reader = this.#reader;
    if (this.#isFlexible) return reader.unsigned() - 1;
    const length = isShort ? reader.int16() : reader.int32();
    if (length < -1) throw new MalformedError(`Invalid length ${length} near byte ${reader.at}.`);
    return length;
  }
}
