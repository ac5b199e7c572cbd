/**
 * Declarative binary codecs: one table of fields defines both the encoding and the decoding of a
 * format. Formats on hot paths use `bytes.ts` directly.
 *
 * ```ts
 * const POINT = struct<{ name: string; at: number }>({ name: string, at: u32 });
 * ```
 *
 * @module
 */

import { ByteReader, ByteWriter, MalformedError } from "./bytes.ts";
import { type Address, formatAddress, parseAddress } from "./network.ts";

/** The codec for one value. */
export interface Field<T> {
  write(writer: ByteWriter, value: T): void;
  /** @throws {MalformedError} */
  read(reader: ByteReader): T;
}

type Plain = "bool" | "string" | "u32" | "u64" | "u8" | "uuid";

/** A primitive field of {@link ByteWriter} and {@link ByteReader}. */
function plain<Name extends Plain>(name: Name): Field<ReturnType<ByteReader[Name]>> {
  return {
    // Unchecked cast: TypeScript cannot correlate a method name with its parameter type.
    write: (out, value) => out[name](value as never),
    read: (from) => from[name]() as ReturnType<ByteReader[Name]>,
  };
}

/** 1 byte. */
export const u8: Field<number> = plain("u8");
/** 4 bytes. */
export const u32: Field<number> = plain("u32");
/** 8 bytes, up to 2^53 − 1. */
export const u64: Field<number> = plain("u64");
/** 8 bytes, with the full 64-bit range. */
export const bigU64: Field<bigint> = {
  write: (out, value) => out.u32(Number(value & 0xffff_ffffn)).u32(Number(value >> 32n)),
  read: (from) => BigInt(from.u32()) | BigInt(from.u32()) << 32n,
};
/** 1 byte. */
export const bool: Field<boolean> = plain("bool");
/** A 4-byte length, followed by UTF-8. */
export const string: Field<string> = plain("string");
/** 16 bytes. */
export const uuid: Field<string> = plain("uuid");
/** A 4-byte length, followed by the bytes. Decoding copies them. */
export const bytes: Field<Uint8Array> = {
  write: (out, value) => out.bytes(value),
  read: (from) => from.bytes().slice(),
};

/** An enum, encoded as its 1-byte index in `values`. Add new values only at the end. */
export function oneOf<const T>(values: readonly T[]): Field<T> {
  return {
    write: (out, value) => out.u8(values.indexOf(value)),
    read(from) {
      const at = from.u8();
      if (at < values.length) return values[at]!;
      throw new MalformedError(`unknown enum value ${at}: upgrade this node`);
    },
  };
}

/**
 * Reads a count and that many items. The array is not preallocated, so a corrupt count cannot
 * exhaust memory.
 */
export function readList<T>(reader: ByteReader, item: () => T, { countMax = Infinity } = {}): T[] {
  const items: T[] = [];
  const count = reader.u32();
  if (count > countMax) {
    throw new MalformedError(`The list length ${count} exceeds the limit of ${countMax}.`);
  }
  for (let left = count; left > 0; left--) items.push(item());
  return items;
}

/** A 4-byte count, followed by the items. Decoding rejects more than `countMax`. */
export function list<T>(item: Field<T>, limits: { countMax?: number } = {}): Field<T[]> {
  return {
    write(out, values) {
      out.u32(values.length);
      for (const value of values) item.write(out, value);
    },
    read: (from) => readList(from, () => item.read(from), limits),
  };
}

/**
 * A dictionary-encoded list, for long lists of a few repeated objects: a {@link list} of the
 * distinct objects, followed by a list of 4-byte indexes into it. Decoding preserves object
 * identity.
 */
export function dictionaryList<T>(item: Field<T>): Field<T[]> {
  const items = list(item);
  return {
    write(out, values) {
      const indexes = new Map([...new Set(values)].map((value, index) => [value, index]));
      items.write(out, [...indexes.keys()]);
      out.u32(values.length);
      for (const value of values) out.u32(indexes.get(value)!);
    },
    read(from) {
      const distinct = items.read(from);
      return readList(from, () => {
        const index = from.u32();
        if (index < distinct.length) return distinct[index]!;
        throw new MalformedError(`Index ${index} is out of range for ${distinct.length} items.`);
      });
    },
  };
}

/** A nullable field: a boolean, followed by the value unless it is `null`. */
export function orNull<T>(field: Field<T>): Field<T | null> {
  return {
    write(out, value) {
      out.bool(value !== null);
      if (value !== null) field.write(out, value);
    },
    read: (from) => from.bool() ? field.read(from) : null,
  };
}

/** A struct whose fields are encoded in declaration order. */
export function struct<T extends object>(
  fields: { readonly [Name in keyof T]-?: Field<T[Name]> },
): Field<T> {
  const names = Object.keys(fields) as (keyof T)[];
  return {
    write(out, value) {
      for (const name of names) fields[name].write(out, value[name]);
    },
    read(from) {
      const value: Partial<T> = {};
      for (const name of names) value[name] = fields[name].read(from);
      return value as T;
    },
  };
}

/** Adapts a field to another type with a pair of conversions. */
export function mapped<T, Stored>(
  field: Field<Stored>,
  { from, to }: { from: (value: T) => Stored; to: (stored: Stored) => T },
): Field<T> {
  return {
    write: (out, value) => field.write(out, from(value)),
    read: (reader) => to(field.read(reader)),
  };
}

/** The string `HOST:PORT`. */
export const address: Field<Address> = mapped(string, {
  from: formatAddress,
  to(text) {
    const parsed = parseAddress(text);
    if (parsed !== undefined) return parsed;
    throw new MalformedError(`Invalid address "${text.slice(0, 80)}": expected HOST:PORT.`);
  },
});

/**
 * Unix time in milliseconds, or −1 for none. The value is clamped, because clients may send any
 * number.
 */
export const timestamp: Field<number> = mapped(u64, {
  from: (ms) => Math.min(Math.max(ms + 1, 0), Number.MAX_SAFE_INTEGER),
  to: (stored) => stored - 1,
});

/** Encodes a single value. */
export function encodeField<T>(field: Field<T>, value: T): Uint8Array {
  const writer = new ByteWriter();
  field.write(writer, value);
  return writer.view;
}

/**
 * Decodes a value written by {@link encodeField}. Ignores trailing bytes, which a later version may
 * have added.
 */
export function decodeField<T>(field: Field<T>, encoded: Uint8Array): T {
  return field.read(new ByteReader(encoded));
}
