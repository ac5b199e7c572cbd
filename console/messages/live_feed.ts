/**
 * New messages as they are appended, by server-sent events.
 *
 * @module
 */

import { useEffect, useState } from "preact/hooks";
import { Backoff } from "../../world/backoff.ts";
import { apiPath, type Message } from "../api/mod.ts";
import type { MessageWindow, View } from "./message_window.ts";

/** Messages are added together, so that the list changes a few times per second and not for each. */
const BATCH_INTERVAL_MS = 200;
/** Before the next attempt if the browser has given up. It starts short: a node that starts is ready soon. */
const BACKOFF = new Backoff({ minMs: 250, maxMs: 5000 });

/** Adds new messages to `window` while `isOn`. Returns whether the connection is broken. */
export function useLive(window: MessageWindow, view: View, isOn: boolean): boolean {
  const [isBroken, setBroken] = useState(false);
  const canBegin = isOn && window.after !== null;
  useEffect(() => {
    if (!canBegin) return;
    const feed = new LiveFeed(window, view, setBroken);
    return () => feed.close();
  }, [window, canBegin]);
  return isOn && isBroken;
}

class LiveFeed {
  readonly #window: MessageWindow;
  readonly #view: View;
  readonly #onBroken: (isBroken: boolean) => void;
  #source: EventSource;
  #waiting: Message[] = [];
  /** The place behind the last event. */
  #after: string;
  #timer = 0;
  #retry = 0;
  #failures = 0;

  constructor(window: MessageWindow, view: View, onBroken: (isBroken: boolean) => void) {
    this.#window = window;
    this.#view = view;
    this.#onBroken = onBroken;
    this.#after = window.after!;
    this.#source = this.#connect();
  }

  #connect(): EventSource {
    const { fields, filter, topic } = this.#view;
    const path = apiPath(["topics", topic, "messages", "live"], {
      after: this.#after,
      filter: filter === "" ? undefined : filter,
      field: fields,
    });
    const source = new EventSource(path);
    source.onerror = () => {
      this.#onBroken(true);
      // The browser connects again by itself, and tells the node the last event that it got. But not after an answer such as
      // 503, which a node that starts gives, or 502 of a proxy.
      if (source.readyState !== EventSource.CLOSED) return;
      const delayMs = BACKOFF.ceilingMs(++this.#failures);
      this.#retry = Number(globalThis.setTimeout(() => this.#source = this.#connect(), delayMs));
    };
    source.onopen = () => {
      this.#failures = 0;
      this.#onBroken(false);
    };
    source.onmessage = ({ data, lastEventId }) => {
      this.#waiting.push(JSON.parse(data));
      this.#after = lastEventId;
      if (this.#timer === 0) {
        this.#timer = Number(globalThis.setTimeout(() => this.#passOn(), BATCH_INTERVAL_MS));
      }
    };
    return source;
  }

  #passOn(): void {
    this.#timer = 0;
    const messages = this.#waiting;
    if (messages.length === 0) return;
    this.#waiting = [];
    this.#window.add("newer", {
      messages,
      unreadable: [],
      before: this.#window.after!,
      after: this.#after,
    });
  }

  /** Ends it. What has arrived is added first. */
  close(): void {
    this.#source.close();
    globalThis.clearTimeout(this.#retry);
    globalThis.clearTimeout(this.#timer);
    this.#passOn();
  }
}
