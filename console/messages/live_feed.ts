/**
 * Streams new messages over server-sent events.
 *
 * @module
 */

import { useEffect, useState } from "preact/hooks";
import { Backoff } from "../../world/backoff.ts";
import { apiPath, type Message } from "../api/mod.ts";
import type { MessageWindow, View } from "./message_window.ts";

/** Messages are batched for this interval, so that the list renders only a few times per second. */
const BATCH_INTERVAL_MS = 200;
/** Reconnect backoff for when the browser stops retrying. It starts low, because a starting node is soon ready. */
const BACKOFF = new Backoff({ minMs: 250, maxMs: 5000 });

/** Adds new messages to `window` while `isOn` is true. Returns whether the connection is broken. */
export function useLive(window: MessageWindow, view: View, isOn: boolean): boolean {
  const [isBroken, setBroken] = useState(false);
  const canStart = isOn && window.after !== null;
  useEffect(() => {
    if (!canStart) return;
    const feed = new LiveFeed(window, view, setBroken);
    return () => feed.close();
  }, [window, canStart]);
  return isOn && isBroken;
}

class LiveFeed {
  readonly #window: MessageWindow;
  readonly #view: View;
  readonly #onBroken: (isBroken: boolean) => void;
  #source: EventSource;
  #waiting: Message[] = [];
  /** Page cursor after the last event. */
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
    const query = { after: this.#after, filter, field: fields };
    const path = apiPath(["topics", topic, "messages", "live"], query);
    const source = new EventSource(path);
    source.onerror = () => {
      this.#onBroken(true);
      // The browser reconnects automatically with Last-Event-ID, except after an HTTP error, such as 503 from a
      // starting node or 502 from a proxy.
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
        this.#timer = Number(globalThis.setTimeout(() => this.#flush(), BATCH_INTERVAL_MS));
      }
    };
    return source;
  }

  #flush(): void {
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

  /** Closes the stream, and flushes the buffered messages. */
  close(): void {
    this.#source.close();
    globalThis.clearTimeout(this.#retry);
    globalThis.clearTimeout(this.#timer);
    this.#flush();
  }
}
