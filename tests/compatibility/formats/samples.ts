/**
 * Generates valid inputs for any decoder that uses `ByteReader`. Whenever the decoder reads past
 * the end of the input, a random value of the type that it asked for is appended, and the decoder
 * runs again.
 *
 * @module
 */

import { batchOf } from "../../../storage/common/mod.ts";
import { ByteReader, ByteWriter } from "../../../world/mod.ts";
import { SeededRandom } from "../../sim/world/mod.ts";
import { differences, plainOf } from "../differences.ts";

/** A binary format. */
export interface SampledCodec<T = unknown> {
  decode(bytes: Uint8Array): T;
  encode(value: T): Uint8Array;
  /** The first bytes of each input, if they can't be guessed. */
  prefix?: readonly number[];
  /** The part of a decoded value to compare. Default: all of it. */
  view?(value: T): unknown;
}

/** An input, its meaning, and the bytes that are written for this meaning. */
export interface Sample {
  input: string;
  value: unknown;
  output: string;
}

/** The samples of one codec. */
export interface Samples {
  valid: Sample[];
  /** Inputs that end with the first unused value of an enum. */
  unknownEnums: string[];
}

/** Limits for one codec. */
const INPUTS_MAX = 100;
const DECODES_MAX = 60_000;
/** Limits for one input. */
const REJECTIONS_MAX = 200;
const READS_MAX = 400;
const RECORD = batchOf(Uint8Array.of(1, 2, 3)).bytes;

/**
 * Numbers are often small, because they may be tags or counts. Strings are valid addresses, and
 * bytes log records.
 */
const WRITERS = {
  u8: (out, random) => out.u8(random.below(random.pick([2, 4, 8, 16, 32]))),
  bool: (out, random) => out.bool(random.chance(0.6)),
  u16: (out, random) => out.u16(random.below(40)),
  u32: (out, random) => out.u32(random.pick([0, 1, 1, 2, 3])),
  u64: (out, random) => out.u64(random.below(100) + random.pick([0, 2 ** 33])),
  uuid: (out, random) => out.raw(new Uint8Array(16).fill(random.below(256))),
  string: (out, random) => out.string(`h:${1 + random.below(99)}`),
  bytes: (out, random) => out.bytes(batchOf(Uint8Array.of(random.below(256))).bytes),
  raw: (out, random, count) => out.raw(new Uint8Array(count).fill(random.below(256))),
  rest: (out) => out.raw(RECORD),
} satisfies Record<string, (out: ByteWriter, random: SeededRandom, count: number) => ByteWriter>;

/**
 * Thrown instead of a read past the end. It is no `Error`, because stack traces would dominate the
 * run time.
 */
class MissingValue {
  constructor(readonly type: keyof typeof WRITERS, readonly count: number) {}
}

/** Decodes an input, and encodes the result. */
function sampleOf(codec: SampledCodec, input: Uint8Array): Sample {
  const decoded = codec.decode(input);
  const value = plainOf(codec.view ? codec.view(decoded) : decoded);
  return { input: input.toHex(), value, output: codec.encode(decoded).toHex() };
}

/** Lists how a codec differs from its frozen samples. */
export function sampleChanges(codec: SampledCodec, samples: readonly Sample[]): string[] {
  return samples.flatMap((frozen) => {
    try {
      return differences("sample", {
        frozen,
        current: sampleOf(codec, Uint8Array.fromHex(frozen.input)),
      });
    } catch (error) {
      return [`the input ${frozen.input} fails with ${error}`];
    }
  });
}

/** Like {@link sampleChanges}, for a format that is no longer written. */
export function decodingChanges(codec: SampledCodec, samples: readonly Sample[]): string[] {
  return sampleChanges(
    { ...codec, encode: () => new Uint8Array() },
    samples.map((sample) => ({ ...sample, output: "" })),
  );
}

/** Whether the codec rejects an enum value in the input. */
export function hasUnknownEnum(codec: SampledCodec, input: Uint8Array): boolean {
  try {
    codec.decode(input);
    return false;
  } catch (error) {
    return `${error}`.includes("unknown enum value");
  }
}

/** Generates inputs, and keeps each one that shows a new variant of a field. */
export function generateSamples(codec: SampledCodec): Samples {
  using _reads = interceptReads();
  const seen = new Set<string>();
  const valid = [];
  const unknownEnums = new Map<number, string>();
  for (const result of attempts(codec)) {
    if ("input" in result) {
      const before = seen.size;
      for (const variant of variantsOf(result.value, "")) seen.add(variant);
      if (seen.size > before) valid.push(result);
      continue;
    }
    if (!hasUnknownEnum(codec, result)) continue;
    let unused = 0;
    while (!hasUnknownEnum(codec, result.with(-1, unused))) unused++;
    unknownEnums.set(unused, result.with(-1, unused).toHex());
  }
  return { valid, unknownEnums: [...unknownEnums.values()] };
}

function interceptReads(): Disposable {
  const { prototype } = ByteReader;
  const originals = Object.getOwnPropertyDescriptors(prototype);
  for (const type of Object.keys(WRITERS) as (keyof typeof WRITERS)[]) {
    const read: (count: number) => unknown = prototype[type];
    Reflect.set(prototype, type, function (this: ByteReader, count: number) {
      if (this.remainingBytes === 0 && count !== 0) throw new MissingValue(type, count);
      return read.call(this, count);
    });
  }
  return {
    [Symbol.dispose]: () => {
      Object.defineProperties(prototype, originals);
    },
  };
}

/** Yields a sample for each valid input, and the bytes of each invalid one. */
function* attempts(codec: SampledCodec): Generator<Sample | Uint8Array> {
  const random = new SeededRandom("samples");
  for (let inputs = 0, decodes = 0; inputs < INPUTS_MAX && decodes < DECODES_MAX; inputs++) {
    const input = new ByteWriter().raw(Uint8Array.from(codec.prefix ?? []));
    const starts: number[] = [];
    for (let rejections = 0; rejections < REJECTIONS_MAX && starts.length < READS_MAX; decodes++) {
      try {
        yield sampleOf(codec, input.view);
        break;
      } catch (error) {
        if (error instanceof MissingValue) {
          starts.push(input.lengthBytes);
          WRITERS[error.type](input, random, error.count);
          continue;
        }
        yield input.view;
        // Usually the last value is the invalid one.
        input.truncate(starts.splice(-random.pick([1, 1, 1, 1, 2, 4, 16]))[0] ?? input.lengthBytes);
        rejections++;
      }
    }
  }
}

/**
 * Yields the type or enum value of each field, and each pair of fields that differ, which reveals a
 * swap.
 */
function* variantsOf(value: unknown, path: string): Generator<string> {
  if (!(value instanceof Object)) {
    yield `${path}=${/^(h:\d+|[-\da-f]{2,}|[1-9])$/.test(`${value}`) ? typeof value : value}`;
    return;
  }
  const fields = Object.entries(value).map((
    [key, field],
  ) => [key.replace(/^(h:)?\d+$/, "*"), field]);
  yield `${path} ${fields.length > 0}`;
  for (const [key, field] of fields) {
    yield* variantsOf(field, `${path}.${key}`);
    for (const [otherKey, other] of fields) {
      if (key < otherKey && field !== other) yield `${path}.${key}≠${otherKey}`;
    }
  }
}
