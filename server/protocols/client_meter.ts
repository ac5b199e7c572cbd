/**
 * Records one connection's traffic in the node's table of clients.
 *
 * @module
 */

import { hostOf } from "../../world/mod.ts";
import type { Access } from "../auth/mod.ts";
import type { OrderedAppends } from "../controller/mod.ts";
import { recordCountOf } from "../records/mod.ts";
import {
  CLIENT_TEXT_CHARS_MAX,
  type ClientIdentity,
  type ClientRow,
  type ClientTable,
  clipped,
} from "../reports/mod.ts";

/** A handshake tells the software, and then the user. */
const HANDSHAKE_RENAMES_MAX = 2;

/** Charges everything to the sender of the last request. Without a table, it does nothing. */
export class ClientMeter {
  #table: ClientTable | undefined;
  #row: ClientRow | null = null;
  #protocol: ClientIdentity["protocol"] = "text";
  #clientId = "";
  #software = "";
  #renames = 0;
  /** The sender of the last request, or `null` if it has another name now. */
  #remote: string | null = null;

  constructor(table: ClientTable | undefined) {
    this.#table = table;
  }

  /** Whether a request has been counted. */
  get isKnown(): boolean {
    return this.#row !== null;
  }

  /** Sets what the client says about itself, from the next request on. */
  setName(
    protocol: ClientIdentity["protocol"],
    clientId: string,
    software: string = this.#software,
  ): void {
    const charsMax = CLIENT_TEXT_CHARS_MAX.name;
    this.#protocol = protocol;
    if (
      clientId.slice(0, charsMax) === this.#clientId &&
      software.slice(0, charsMax) === this.#software
    ) return;
    this.#clientId = clipped(clientId, charsMax);
    this.#software = clipped(software, charsMax);
    this.#remote = null;
  }

  onRequest({ remote = "", user }: Pick<Access, "remote" | "user">): void {
    const table = this.#table;
    if (table === undefined) return;
    if (remote !== this.#remote || (user ?? "") !== this.#row?.identity.user) {
      const previous = this.#row;
      this.#remote = remote;
      this.#row = table.open({
        protocol: this.#protocol,
        clientId: this.#clientId,
        user: user ?? "",
        address: clipped(hostOf({ remote }), CLIENT_TEXT_CHARS_MAX.name),
        software: this.#software,
      });
      if (previous !== null) {
        table.close(previous, {
          isHandshake: this.#protocol !== "http" && ++this.#renames <= HANDSHAKE_RENAMES_MAX,
        });
      }
    }
    this.#row!.total.at(table.window).requests++;
  }

  #onProduced(partition: string, messages: number, bytes: number): void {
    if (this.#row === null) return;
    const table = this.#table!;
    for (const counter of [this.#row.total, table.topicOf(this.#row, partition)]) {
      if (counter === undefined) continue;
      const traffic = counter.at(table.window);
      traffic.producedMessages += messages;
      traffic.producedBytes += bytes;
      counter.hasProduced = true;
    }
  }

  /** Counts a record batch, and returns it. */
  onBatch(partition: string, batch: Uint8Array): Uint8Array {
    this.#onProduced(partition, recordCountOf(batch), batch.length);
    return batch;
  }

  /** Counts the values of `PUT`s. */
  onValues(partition: string, values: readonly Uint8Array[]): void {
    this.#onProduced(partition, values.length, values.reduce((sum, { length }) => sum + length, 0));
  }

  onConsumed(partition: string, bytes: number): void {
    if (this.#row === null || bytes === 0) return;
    const table = this.#table!;
    for (const counter of [this.#row.total, table.topicOf(this.#row, partition)]) {
      if (counter !== undefined) counter.at(table.window).consumedBytes += bytes;
    }
  }

  /**
   * Records an error that the client gets, and returns its text.
   *
   * ⛔ The record omits a suggested command. Many errors quote the client's request, so an
   * administrator who lists the clients couldn't tell our command from one that a client made up.
   */
  onError(text: string): string {
    if (this.#row === null) return text;
    this.#row.lastError = {
      text: clipped(text.replace(/walrus cli .*/s, "…"), CLIENT_TEXT_CHARS_MAX.error),
      atMs: Math.round(this.#table!.clock.wallMs()),
    };
    return text;
  }

  /** Returns an append path that counts its batches. */
  counting(appends: OrderedAppends): OrderedAppends {
    return {
      begin: (partition, batch, waiter, write) =>
        appends.begin(partition, this.onBatch(partition, batch), waiter, write),
      append: (partition, batch, write) =>
        appends.append(partition, this.onBatch(partition, batch), write),
      postpone: (partition) => appends.postpone(partition),
      admitted: () => appends.admitted(),
      startOffset: (partition) => appends.startOffset(partition),
    };
  }

  /** Later calls do nothing. */
  close(): void {
    if (this.#row !== null) this.#table!.close(this.#row);
    this.#row = null;
    this.#table = undefined;
  }
}
