/**
 * The number and the speed of each kind of client in a simulation.
 *
 * Every seed has every kind, so that each fault also affects Kafka producers, groups and
 * transactions. A shape selects the kinds that run at full speed. The others run in the background,
 * with few clients and long think times.
 *
 * @module
 */

import type { Shape } from "../shape.ts";

/** Maximum think time of a background client, in milliseconds. */
const BACKGROUND_THINK_MS_MAX = 1200;

/** The clients of one kind. */
export interface Load {
  readonly clients: number;
  /** Maximum delay between two requests, in milliseconds. */
  readonly thinkMsMax: number;
  readonly isBackground: boolean;
}

/** The kinds of clients. {@link Shape} describes them. */
export type LoadName =
  | "producers"
  | "consumers"
  | "readers"
  | "kafkaProducers"
  | "groupMembers"
  | "transactions";

/** Returns the load of each kind. */
export function loadsOf(shape: Shape): Readonly<Record<LoadName, Load>> {
  const load = (clients: number, backgroundClients: number): Load =>
    clients > 0 || !shape.hasBackgroundLoad
      ? { clients, thinkMsMax: shape.thinkMsMax, isBackground: false }
      : { clients: backgroundClients, thinkMsMax: BACKGROUND_THINK_MS_MAX, isBackground: true };
  return {
    producers: load(shape.producers, 1),
    consumers: load(shape.consumers, 1),
    readers: load(shape.readers, 1),
    kafkaProducers: load(shape.kafkaProducers, 1),
    groupMembers: load(shape.groupMembers, 2),
    transactions: load(Number(shape.hasTransactions), 1),
  };
}
