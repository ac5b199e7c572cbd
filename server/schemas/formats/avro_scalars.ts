/**
 * The JSON form of Avro's scalar and logical types (Avro 1.12 specification).
 *
 * @module
 */

import { Buffer } from "node:buffer";
import avro from "avsc";
import { decimalBytes, decimalText, isNumber, shortFloat, unscaledOf } from "./numbers.ts";

/** The attributes of a scalar's schema. */
export interface ScalarSchema {
  readonly type: string;
  readonly logicalType?: string;
  readonly scale?: number;
  readonly precision?: number;
  readonly size?: number;
  readonly symbols?: readonly string[];
}

/** Converts between JSON and the library's values, in which a long is a `bigint`. */
export interface Scalar {
  /** Describes the valid JSON, for errors. */
  readonly expected: string;
  print(value: unknown): string;
  /** Throws or returns `undefined` for invalid JSON. The library validates the result. */
  parse(json: unknown): unknown;
}

const UUID_PARTS = /^(.{8})(.{4})(.{4})(.{4})/;
/** The unsigned little-endian numbers of a `duration`. */
const DURATION_FIELDS = ["months", "days", "millis"] as const;
/** Nanoseconds per unit. */
const UNITS: Readonly<Record<string, bigint>> = {
  millis: 1_000_000n,
  micros: 1000n,
  nanos: 1n,
  days: 86_400_000_000_000n,
};
/** What a time lacks of a complete instant, before and after it. */
const OMITTED: Readonly<Record<string, readonly [string, string]>> = {
  "timestamp": ["", ""],
  "local-timestamp": ["", "Z"],
  "date": ["", "T00:00:00.000Z"],
  "time": ["1970-01-01T", "Z"],
};

/**
 * Returns the conversion of a scalar. An unknown logical type is ignored, as the specification
 * requires.
 */
export function scalarOf(schema: ScalarSchema): Scalar {
  const { logicalType = "", size, type } = schema;
  if (type === "int" || type === "long") {
    const [, kind, unit = "days"] =
      /^(date$|time|(?:local-)?timestamp)(?:(?<=date)|-(millis|micros|nanos))$/.exec(logicalType) ??
        [];
    const integer = kind
      ? timeOf(OMITTED[kind]!, UNITS[unit]!)
      : { expected: type, print: String, parse: unscaledOf };
    return type === "long" ? integer : { ...integer, parse: (json) => Number(integer.parse(json)) };
  }
  if (type === "float" || type === "double") {
    return {
      expected: `a number that fits a ${type}`,
      print: (value: number) =>
        Object.is(value, -0)
          ? "-0.0"
          : Number.isFinite(value)
          ? `${type === "float" ? shortFloat(value) : value}`
          : `"${value}"`,
      parse: (json) => {
        const value = (type === "float" ? Math.fround : Number)(Number(`${json}`));
        const isValid = isNumber(json)
          ? Number.isFinite(value)
          : ["NaN", "Infinity", "-Infinity"].includes(json as string);
        return isValid ? value : undefined;
      },
    };
  }
  if (type !== "bytes" && type !== "fixed") {
    return {
      expected: type,
      print: JSON.stringify,
      parse: (json) => typeof json === "string" && !json.isWellFormed() ? undefined : json,
    };
  }
  if (logicalType === "decimal") return decimalOf({ ...schema, scale: Number(schema.scale ?? 0) });
  if (logicalType === "big-decimal" && type === "bytes") return bigDecimal();
  if (logicalType === "duration" && size === 4 * DURATION_FIELDS.length) return duration();
  if (logicalType === "uuid" && size === 16) {
    return {
      expected: "a UUID",
      print: (value: Uint8Array) => `"${value.toHex().replace(UUID_PARTS, "$1-$2-$3-$4-")}"`,
      parse: (json: string) => Buffer.from(Uint8Array.fromHex(json.replaceAll("-", ""))),
    };
  }
  return {
    expected: `${size ?? "any"} bytes in Base64`,
    print: (value: Uint8Array) => `"${value.toBase64()}"`,
    parse: (json: string) => {
      const bytes = Buffer.from(Uint8Array.fromBase64(json));
      return bytes.toBase64() === json ? bytes : undefined;
    },
  };
}

function decimalOf({ precision = Infinity, scale = 0, size }: ScalarSchema): Scalar {
  return {
    expected: `a number with at most ${precision} digits, ${scale} of them after the point`,
    print: (value: Uint8Array) => decimalText(value, scale),
    parse: (json) => {
      const unscaled = unscaledOf(json, scale);
      const fits = unscaled !== undefined && `${unscaled}`.replace("-", "").length <= precision;
      return fits ? Buffer.from(decimalBytes(unscaled, size)) : undefined;
    },
  };
}

/** The bytes have the unscaled value and the scale, as a record would. */
function bigDecimal(): Scalar {
  const fields = [{ name: "unscaled", type: "bytes" }, { name: "scale", type: "int" }];
  const parts = avro.Type.forSchema({ type: "record", name: "BigDecimal", fields });
  return {
    expected: "a number",
    print: (value: Buffer) => {
      const { scale, unscaled } = parts.fromBuffer(value);
      return decimalText(unscaled, scale);
    },
    parse: (json) => {
      const [, fraction = "", exponent = 0] = /(?:\.(\d+))?(?:e(.+))?$/i.exec(`${json}`)!;
      const scale = fraction.length - Number(exponent);
      const unscaled = unscaledOf(json, scale);
      if (unscaled === undefined) return undefined;
      return parts.toBuffer({ unscaled: Buffer.from(decimalBytes(unscaled)), scale });
    },
  };
}

function duration(): Scalar {
  return {
    expected: `an object with the integers ${DURATION_FIELDS.join(", ")}`,
    print: (value: Buffer) =>
      `{${DURATION_FIELDS.map((name, at) => `"${name}":${value.readUInt32LE(4 * at)}`).join()}}`,
    parse: (json: Record<string, unknown>) => {
      const bytes = Buffer.alloc(4 * DURATION_FIELDS.length);
      for (const [at, name] of DURATION_FIELDS.entries()) {
        bytes.writeUInt32LE(Number(unscaledOf(json[name]) ?? -1), 4 * at);
      }
      return Object.keys(json).length === DURATION_FIELDS.length ? bytes : undefined;
    },
  };
}

/**
 * Returns the conversion for an Avro date or time type. Times are printed with a fixed number of
 * digits, so that searches can compare them as text. A value that is out of range for a date stays
 * a number.
 */
function timeOf([before, after]: readonly [string, string], unitNs: bigint): Scalar {
  const fractionDigits = Math.max(3, 10 - `${unitNs}`.length);
  const perDay = UNITS.days! / unitNs;
  // Formatting a date is the slowest step of a search, and neighboring messages have the same day.
  let lastDay: bigint | undefined;
  let date: string | undefined;
  const print = (value: bigint | number) => {
    const rest = (BigInt(value) % perDay + perDay) % perDay;
    const day = (BigInt(value) - rest) / perDay;
    if (day !== lastDay) {
      lastDay = day;
      date = new Date(Number(lastDay) * 86_400_000).toJSON()?.split("T")[0];
    }
    if (date === undefined || (before !== "" && day !== 0n)) return `${value}`;
    const ns = Number(rest * unitNs);
    const digits = (number: number, count = 2) => `${Math.floor(number)}`.padStart(count, "0");
    const seconds = digits(ns / 1e9 % 60);
    const fraction = digits(ns % 1e9, 9).slice(0, fractionDigits);
    const text = `${date}T${digits(ns / 3600e9)}:${digits(ns / 60e9 % 60)}:${seconds}.${fraction}Z`;
    return `"${text.slice(before.length, text.length - after.length)}"`;
  };
  const parse = (json: unknown) => {
    if (typeof json !== "string") return unscaledOf(json);
    const ns = Temporal.Instant.from(before + json + after).epochNanoseconds;
    return ns % unitNs === 0n ? ns / unitNs : undefined;
  };
  return { expected: `a time such as ${print(0)}`, print, parse };
}
