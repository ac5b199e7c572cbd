/**
 * Parsers for the values of flags and environment variables. Each one throws for a value that can't be used.
 *
 * @module
 */

import { InvalidArgumentError, Option } from "commander";
import { type Address, parseAddress } from "../../world/mod.ts";

/** Makes a parser for whole numbers from `min` to `max`. */
export function integerBetween(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d{1,16}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    const range = max === Number.MAX_SAFE_INTEGER ? `${min} or more` : `${min} to ${max}`;
    throw new InvalidArgumentError(`It must be a whole number, ${range}.`);
  };
}

/** Parses a port. 0 lets the system choose one. */
export const port: (text: string) => number = integerBetween(0, 65_535);

/** Parses a host name or an IP address, without a port. */
export function host(text: string): string {
  if (/^[A-Za-z0-9._-]+$/.test(text)) return text;
  const ipv6 = /^\[?([0-9A-Fa-f.]*:[0-9A-Fa-f.]*:[0-9A-Za-z:.%]*)\]?$/.exec(text);
  if (ipv6) return ipv6[1]!;
  throw new InvalidArgumentError("It must be a host name or an IP address, without a port.");
}

/** Parses `HOST:PORT`. @param example The port in it helps whoever confuses a node's two ports. */
export function address(text: string, example: string = ADDRESS_DEFAULT): Address {
  const parsed = parseAddress(text);
  if (parsed !== undefined) return parsed;
  throw new InvalidArgumentError(`It must be HOST:PORT, for example ${example}.`);
}

/** Parses one or more `HOST:PORT`, separated by commas. */
export function addresses(text: string): Address[] {
  const parts = text.split(",").map((part) => part.trim()).filter((part) => part !== "");
  if (parts.length === 0) throw new InvalidArgumentError("It must be HOST:PORT[,HOST:PORT…].");
  return parts.map((part) => address(part));
}

/** Parses `s3://BUCKET`, `s3://BUCKET/FOLDER` or `file:///PATH`. Returns it without a slash at the end. */
export function bucketUrl(text: string): string {
  const url = text.replace(/\/+$/, "");
  if (/^(s3:\/\/[\w.-]{3,255}(\/[\w=+@-][\w=+@.-]*)*|file:\/\/\/.+)$/.test(url)) return url;
  const meant = text.startsWith("/") ? `file://${text}` : "file:///mnt/nas/walrus";
  throw new InvalidArgumentError(`It must be like s3://backups/prod or ${meant}.`);
}

/** A range of segment numbers, both ends included. */
export interface SegmentRange {
  first: number;
  last: number;
}

/** Parses `4`, `4-9`, or `4-` for all from 4 on. */
export function segmentRange(text: string): SegmentRange {
  const match = /^(\d{1,9})(-)?(\d{1,9})?$/.exec(text);
  const first = Number(match?.[1]);
  const last = match?.[3] === undefined ? match?.[2] ? Infinity : first : Number(match[3]);
  if (match !== null && first <= last && (match[2] !== undefined || match[3] === undefined)) {
    return { first, last };
  }
  throw new InvalidArgumentError("It must be a segment's number or a range: 4, 4-9 or 4-.");
}

/** Makes `--config`, as Kafka's tools have it. Its value is an object with the settings by their names. */
export function configOption(description: string): Option {
  return new Option("--config <name=value>", description).argParser((text, before?: object) => {
    const [, name, value] = /^([^=]+)=(.*)$/.exec(text) ?? [];
    if (name !== undefined) return { ...before, [name]: value };
    throw new InvalidArgumentError("It must be NAME=VALUE.");
  });
}

/** The client address of a node that has no flags but its id. */
export const ADDRESS_DEFAULT = "127.0.0.1:8080";

const ADDRESS_VARIABLE = "WALRUS_ADDR";

/** Makes `--addr` for a command that connects to nodes. An empty environment variable counts as unset. */
export function addressOption(description: string): Option {
  const option = new Option("--addr <host:port,…>", description)
    .argParser(addresses)
    .default(addresses(ADDRESS_DEFAULT), ADDRESS_DEFAULT);
  return Deno.env.get(ADDRESS_VARIABLE) ? option.env(ADDRESS_VARIABLE) : option;
}
