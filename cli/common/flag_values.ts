/**
 * Parsers for the values of flags and environment variables. Each parser throws if the value is
 * invalid.
 *
 * @module
 */

import { InvalidArgumentError, Option } from "commander";
import { parseEndpoints } from "../../client/transport/addresses.ts";
import { amountOf } from "../../server/common/setting_units.ts";
import { type Address, parseAddress } from "../../world/mod.ts";

/** Returns a parser for integers from `min` to `max`, inclusive. */
export function integerBetween(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d{1,16}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    throw new InvalidArgumentError(`Expected an integer ${rangeText(min, max)}.`);
  };
}

/** Returns a parser for a size in bytes, or with a unit as in settings. */
export function bytesBetween(min: number, max: number): (text: string) => number {
  return amountBetween(min, { max, unit: "bytes", expected: "bytes, or a size such as 10MiB" });
}

/** Creates an option for a duration with a unit, such as `10s`. Its value is in milliseconds. */
export function durationOption(
  flags: string,
  { description, initial, max, min }: {
    description: string;
    initial?: string;
    max: string;
    min: string;
  },
): Option {
  const msOf = (text: string) => /[a-z]$/.test(text) ? amountOf(text, "milliseconds") : NaN;
  const option = new Option(`${flags} <duration>`, description).argParser((text) => {
    const ms = msOf(text);
    if (ms >= msOf(min) && ms <= msOf(max)) return ms;
    throw new InvalidArgumentError(
      `Expected a duration from ${min} to ${max}, with a unit: ms, s, m or h.`,
    );
  });
  return initial === undefined ? option : option.default(msOf(initial), initial);
}

/** Returns a parser for a duration in whole seconds, or with a unit as in settings. */
export function secondsBetween(min: number, max: number): (text: string) => number {
  return amountBetween(min, {
    max,
    unit: "milliseconds",
    scale: 1000,
    expected: "seconds, or a duration such as 2m",
  });
}

/** `scale` is the size of the flag's own unit, in `unit`. */
function amountBetween(
  min: number,
  { expected, max, scale = 1, unit }: {
    expected: string;
    max: number;
    scale?: number;
    unit: string;
  },
): (text: string) => number {
  return (text) => {
    const value = /^\d+$/.test(text) ? Number(text) : amountOf(text, unit) / scale;
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(`Expected an integer ${rangeText(min, max)} (${expected}).`);
  };
}

function rangeText(min: number, max: number): string {
  return max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
}

/** Parses an integer of at least 1. */
export const positiveInteger: (text: string) => number = integerBetween(1, Number.MAX_SAFE_INTEGER);

/** Parses a port number. 0 selects an ephemeral port. */
export const port: (text: string) => number = integerBetween(0, 65_535);

/** Parses a host name or an IP address, without a port. */
export function host(text: string): string {
  if (/^[A-Za-z0-9._-]+$/.test(text)) return text;
  const ipv6 = /^\[?([0-9A-Fa-f.]*:[0-9A-Fa-f.]*:[0-9A-Za-z:.%]*)\]?$/.exec(text);
  if (ipv6) return ipv6[1]!;
  throw new InvalidArgumentError("Expected a host name or an IP address, without a port.");
}

/**
 * Parses `HOST:PORT`.
 * @param example Shown in the error. Its port indicates which of a node's ports is expected.
 */
export function address(text: string, example: string = ADDRESS_DEFAULT): Address {
  const parsed = parseAddress(text);
  if (parsed !== undefined) return parsed;
  throw new InvalidArgumentError(`Expected HOST:PORT, for example ${example}.`);
}

/** Parses one or more `HOST:PORT`, separated by commas. */
export function addresses(text: string): Address[] {
  const parts = text.split(",").map((part) => part.trim()).filter((part) => part !== "");
  if (parts.length === 0) throw new InvalidArgumentError("Expected HOST:PORT[,HOST:PORT…].");
  return parts.map((part) => address(part));
}

/** Parses either {@link addresses}, or the URLs of HTTP proxies. */
export function addressesOrUrls(text: string): (Address | string)[] {
  if (!text.includes("://")) return addresses(text);
  try {
    return parseEndpoints(text).map(({ address, url }) => url?.href ?? address);
  } catch (error) {
    throw new InvalidArgumentError((error as Error).message);
  }
}

/** Parses `s3://BUCKET`, `s3://BUCKET/PREFIX` or `file:///PATH`, and removes trailing slashes. */
export function bucketUrl(text: string): string {
  const url = text.replace(/\/+$/, "");
  if (/^(s3:\/\/[\w.-]{3,255}(\/[\w=+@-][\w=+@.-]*)*|file:\/\/\/.+)$/.test(url)) return url;
  const suggestion = text.startsWith("/") ? `file://${text}` : "file:///mnt/nas/walrus";
  throw new InvalidArgumentError(`Expected a URL such as s3://backups/prod or ${suggestion}.`);
}

/** An inclusive range of segment numbers. */
export interface SegmentRange {
  first: number;
  last: number;
}

/** Parses `4`, `4-9`, or `4-` (segment 4 and later). */
export function segmentRange(text: string): SegmentRange {
  const match = /^(\d{1,9})(-)?(\d{1,9})?$/.exec(text);
  const first = Number(match?.[1]);
  const last = match?.[3] === undefined ? match?.[2] ? Infinity : first : Number(match[3]);
  if (match !== null && first <= last && (match[2] !== undefined || match[3] === undefined)) {
    return { first, last };
  }
  throw new InvalidArgumentError("Expected a segment number or a range: 4, 4-9 or 4-.");
}

/**
 * Creates a repeatable `--config` option, as in the Kafka tools. Its value maps setting names to
 * values.
 */
export function configOption(description: string): Option {
  return new Option("--config <name=value>", description).argParser((text, previous?: object) => {
    const [, name, value] = /^([^=]+)=(.*)$/.exec(text) ?? [];
    if (name !== undefined) return { ...previous, [name]: value };
    throw new InvalidArgumentError("Expected NAME=VALUE.");
  });
}

/** The default client address of a node. */
export const ADDRESS_DEFAULT = "127.0.0.1:8080";

const ADDRESS_VARIABLE = "WALRUS_ADDR";

/**
 * Creates the `--addr` option for client commands. An empty environment variable counts as unset.
 */
export function addressOption(description: string, parse = addressesOrUrls): Option {
  const option = new Option("--addr <host:port,…>", description)
    .argParser(parse)
    .default(addresses(ADDRESS_DEFAULT), ADDRESS_DEFAULT);
  return Deno.env.get(ADDRESS_VARIABLE) ? option.env(ADDRESS_VARIABLE) : option;
}
