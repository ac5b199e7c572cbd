/**
 * One table for each format: how its fields are written and read, in their order. Formats of which thousands are read a second
 * use `bytes.ts` directly.
 *
 * ```ts
 * const POINT = struct<{ name: string; at: number }>({ name: string, at: u32 });
 * ```
 *
 * @module
 */

import { ByteReader, ByteWriter, MalformedError } from "./bytes.ts";
import { type Address, formatAddress, parseAddress } from "./network.ts";

/** How a value is written and read. */
export interface Field<T> {
  write(writer: ByteWriter, value: T): void;
  /** @throws {MalformedError} */
  read(reader: ByteReader): T;
}

type Plain = "bool" | "string" | "u32" | "u64" | "u8" | "uuid";

/** A field that {@link ByteWriter} has. */
function plain<Name extends Plain>(name: Name): Field<ReturnType<ByteReader[Name]>> {
  return {
    // Unchecked cast: TypeScript can't relate a method's name to its parameter.
    write: (out, value) => out[name](value as never),
    read: (from) => from[name]() as ReturnType<ByteReader[Name]>,
  };
}

/** 1 byte. */
export const u8: Field<number> = plain("u8");
/** 4 bytes. */
export const u32: Field<number> = plain("u32");
/** 8 bytes. */
export const u64: Field<number> = plain("u64");
/** 8 bytes, for all their values. */
export const bigU64: Field<bigint> = {
  write: (out, value) => out.u32(Number(value & 0xffff_ffffn)).u32(Number(value >> 32n)),
  read: (from) => BigInt(from.u32()) | BigInt(from.u32()) << 32n,
};
/** 1 byte. */
export const bool: Field<boolean> = plain("bool");
/** A length in 4 bytes, and UTF-8. */
export const string: Field<string> = plain("string");
/** 16 bytes. */
export const uuid: Field<string> = plain("uuid");
/** A length in 4 bytes, and the bytes, which are copied. */
export const bytes: Field<Uint8Array> = {
  write: (out, value) => out.bytes(value),
  read: (from) => from.bytes().slice(),
};

/** Its place in `values`, 1 byte. Add new ones at the end. */
export function oneOf<const T>(values: readonly T[]): Field<T> {
  return {
    write: (out, value) => out.u8(values.indexOf(value)),
    read(from) {
      const at = from.u8();
      if (at < values.length) return values[at]!;
      throw new MalformedError(`${at} is an unknown value: upgrade this node`);
    },
  };
}

/** Reads a length and that many items. The array grows with the items, so a wrong length allocates nothing. */
export function readList<T>(reader: ByteReader, item: () => T, { countMax = Infinity } = {}): T[] {
  const items: T[] = [], count = reader.u32();
  if (count > countMax) {
    throw new MalformedError(`A list has ${count} items, and at most ${countMax} are allowed.`);
  }
  for (let left = count; left > 0; left--) items.push(item());
  return items;
}

/** A length in 4 bytes, and that many items. A reader refuses more than `countMax`. */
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
 * For a long list in which the same few objects repeat: a {@link list} of these, and a list of their places in it, 4 bytes
 * each. What was one object is one again when it is read.
 */
export function listOfFew<T>(item: Field<T>): Field<T[]> {
  const items = list(item);
  return {
    write(out, values) {
      const places = new Map([...new Set(values)].map((value, place) => [value, place]));
      items.write(out, [...places.keys()]);
      out.u32(values.length);
      for (const value of values) out.u32(places.get(value)!);
    },
    read(from) {
      const few = items.read(from);
      return readList(from, () => {
        const place = from.u32();
        if (place < few.length) return few[place]!;
        throw new MalformedError(`Item ${place} is not among the ${few.length} of its list.`);
      });
    },
  };
}

/** A truth value, and the field if it isn't `null`. */
export function orNull<T>(field: Field<T>): Field<T | null> {
  return {
    write(out, value) {
      out.bool(value !== null);
      if (value !== null) field.write(out, value);
    },
    read: (from) => from.bool() ? field.read(from) : null,
  };
}

/** The fields in the order of the table. */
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

/** Another form of a field. */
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
    throw new MalformedError(`"${text.slice(0, 80)}" is not an address (HOST:PORT).`);
  },
});

/** Milliseconds since 1970; −1: none. Clients may send any number. */
export const timestamp: Field<number> = mapped(u64, {
  from: (ms) => Math.min(Math.max(ms + 1, 0), Number.MAX_SAFE_INTEGER),
  to: (stored) => stored - 1,
});

/** Encodes one value by itself. */
export function encodeField<T>(field: Field<T>, value: T): Uint8Array {
  const writer = new ByteWriter();
  field.write(writer, value);
  return writer.view;
}

/** Decodes what {@link encodeField} wrote. What a later version has added behind it is ignored. */
export function decodeField<T>(field: Field<T>, encoded: Uint8Array): T {
  return field.read(new ByteReader(encoded));
}
