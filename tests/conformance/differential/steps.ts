/**
 * The steps of a generated sequence. A request may contain placeholders, because each server issues
 * its own ids.
 *
 * @module
 */

import fc from "fast-check";
import type { Arbitrary } from "fast-check-library";
import type { ApiName } from "../../../server/protocols/kafka/frames.ts";

/** A request or a response of any API. */
// deno-lint-ignore no-explicit-any -- the test walks all schemas in the same way
export type Body = any;

/** What the clients of one server know during one sequence. */
export interface Session {
  /** Starts each name, so that sequences don't affect each other. */
  readonly prefix: string;
  /** The base of all message timestamps. */
  readonly startMs: number;
  /** Values that the server has returned, by a description such as `memberId 1`. */
  readonly known: Map<string, Body>;
}

/** A value that depends on the session. */
export class Placeholder {
  constructor(readonly text: string, readonly valueIn: (session: Session) => Body) {}

  toJSON(): string {
    return `<${this.text}>`;
  }
}

/** A request, or the restart of a Walrus node. */
export type Step = RequestStep | { readonly restart: number };

/** One request to both servers. */
export interface RequestStep {
  readonly api: ApiName;
  readonly version: "newest" | "oldest";
  /** The index of the Walrus node that is asked first. */
  readonly node: number;
  readonly body: Body;
  /** Stores values of the response in the session. */
  readonly learn?: (known: Session["known"], response: Body, request: Body) => void;
}

/** A part of the protocol. */
export interface Area {
  readonly setUp: readonly RequestStep[];
  readonly steps: Arbitrary<Step>;
  /** Whether the coordinator has state that it loses at a restart, as Kafka's does. */
  readonly hasMembers?: boolean;
}

/** Number of Walrus nodes. One of them has no replica of a given segment. */
export const NODES = 4;

/** A name in the session. */
export function named(name: string): Placeholder {
  return new Placeholder(name, ({ prefix }) => prefix + name);
}

/** The value that the server has last returned for `key`, plus `delta`. */
export function returned(
  key: string,
  { delta = 0, or }: { or: Body; delta?: number },
): Placeholder {
  return new Placeholder(
    delta === 0 ? key : `${key} ${delta > 0 ? "+" : ""}${delta}`,
    ({ known }) => !known.has(key) ? or : delta === 0 ? known.get(key) : known.get(key) + delta,
  );
}

/** Replaces all placeholders. */
export function resolve(value: Body, session: Session): Body {
  if (value instanceof Placeholder) return value.valueIn(session);
  if (Array.isArray(value)) return value.map((each) => resolve(each, session));
  return isStruct(value) ? mapValues(value, (each) => resolve(each, session)) : value;
}

/** Whether the value is a plain object. */
export function isStruct(value: unknown): boolean {
  return typeof value === "object" && value !== null &&
    [null, Object.prototype].includes(Object.getPrototypeOf(value));
}

function mapValues(struct: object, map: (value: Body) => Body): Body {
  return Object.fromEntries(Object.entries(struct).map(([name, value]) => [name, map(value)]));
}

/** Converts a template, which has arbitraries at any depth, to one arbitrary. */
export function shape(template: Body): Arbitrary<Body> {
  if (template instanceof fc.Arbitrary) return template;
  if (Array.isArray(template)) return fc.tuple(...template.map(shape));
  return isStruct(template) ? fc.record(mapValues(template, shape)) : fc.constant(template);
}

/** One of the templates. */
export function anyOf(...templates: Body[]): Arbitrary<Body> {
  return fc.oneof({ withCrossShrink: true }, ...templates.map(shape));
}

/** Picks by weight. */
export function weighted(...choices: [weight: number, template: Body][]): Arbitrary<Body> {
  const arbitraries = choices.map(([weight, each]) => ({ weight, arbitrary: shape(each) }));
  return fc.oneof({ withCrossShrink: true }, ...arbitraries);
}

/** Mostly the usual value, and sometimes one that a client sends by accident. */
export function mostly(usual: Body, ...accidents: Body[]): Arbitrary<Body> {
  return weighted([12, usual], [1, anyOf(...accidents)]);
}

/** A list that mostly has one item. Two items may be duplicates. */
export function some(item: Body): Arbitrary<Body> {
  return mostly([item], [], [item, item], [item, item]);
}

/** A request in its oldest or newest version, to any node. */
export function request(
  api: ApiName,
  body: Body,
  options: Partial<RequestStep> = {},
): Arbitrary<RequestStep> {
  return shape({
    api,
    version: anyOf("newest", "oldest"),
    node: fc.nat(NODES - 1),
    body,
    ...options,
  });
}

/** A request that prepares a sequence. */
export function fixed(api: ApiName, body: Body, options: Partial<RequestStep> = {}): RequestStep {
  return { api, version: "newest", node: 0, body, ...options };
}

/** Formats a step or a value for a report. */
export function textOf(value: Body): string {
  return JSON.stringify(
    value,
    (_, each) =>
      typeof each === "bigint" || each instanceof Uint8Array
        ? `${each}`
        : typeof each === "string" && each.length > 200
        ? `${each.length} characters`
        : each,
  ) ?? "absent";
}
