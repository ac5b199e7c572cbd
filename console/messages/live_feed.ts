/**
 * Streams new messages over server-sent events.
 *
 * @module
 */

import { useEffect, useState } from "preact/hooks";
import { Backoff } from "../../world/backoff.ts";
import { apiPath, type Message, type MessagePage } from "../api/mod.ts";
import { filterQuery, type MessageWindow, type View } from "./message_window.ts";

/** Messages are batched for this interval, so that the list renders only a few times per second. */
const BATCH_INTERVAL_MS = 200;
/**
 * Reconnect backoff after the browser stops retrying. The first delay is short, because nodes start
 * quickly.
 */
const BACKOFF = new Backoff({ minMs: 250, maxMs: 5000 });

/**
 * Adds new messages to `window` while `isEnabled` is true. Returns whether the feed is
 * reconnecting.
 */
export function useLiveFeed(window: MessageWindow, view: View, isEnabled: boolean): boolean {
  const [isReconnecting, setReconnecting] = useState(false);
  const canStart = isEnabled && window.after !== null;
  useEffect(() => {
    if (!canStart) return;
    const feed = new LiveFeed(window, view, setReconnecting);
    return () => feed.close();
  }, [window, canStart]);
  return isEnabled && isReconnecting;
}

class LiveFeed {
  readonly #window: MessageWindow;
  readonly #view: View;
  readonly #onReconnecting: (isReconnecting: boolean) => void;
  #source: EventSource;
  #buffer: Message[] = [];
  #trimmed: MessagePage["trimmed"] = [];
  /** Page cursor after the last event. */
  #after: string;
  #flushTimer = 0;
  #reconnectTimer = 0;
  #failures = 0;

  constructor(
    window: MessageWindow,
    view: View,
    onReconnecting: (isReconnecting: boolean) => void,
  ) {
    this.#window = window;
    this.#view = view;
    this.#onReconnecting = onReconnecting;
    this.#after = window.after!;
    this.#source = this.#connect();
  }

  #connect(): EventSource {
    const { topic } = this.#view;
    const query = { after: this.#after, ...filterQuery(this.#view) };
    const path = apiPath(["topics", topic, "messages", "live"], query);
    const source = new EventSource(path);
    source.onerror = () => {
      this.#onReconnecting(true);
      // The browser reconnects automatically with Last-Event-ID, except after an HTTP error, such
      // as 503 from a starting node or 502 from a proxy.
      if (source.readyState !== EventSource.CLOSED) return;
      const delayMs = BACKOFF.ceilingMs(++this.#failures);
      this.#reconnectTimer = Number(
        globalThis.setTimeout(() => this.#source = this.#connect(), delayMs),
      );
    };
    source.onopen = () => {
      this.#failures = 0;
      this.#onReconnecting(false);
    };
    source.onmessage = ({ data, lastEventId }) => {
      this.#buffer.push(JSON.parse(data));
      this.#advanceTo(lastEventId);
    };
    source.addEventListener("trimmed", ({ data, lastEventId }) => {
      this.#trimmed.push(JSON.parse(data));
      this.#advanceTo(lastEventId);
    });
    return source;
  }

  /** Records the cursor of a buffered event, and schedules a flush. */
  #advanceTo(after: string): void {
    this.#after = after;
    if (this.#flushTimer !== 0) return;
    this.#flushTimer = Number(globalThis.setTimeout(() => this.#flush(), BATCH_INTERVAL_MS));
  }

  #flush(): void {
    this.#flushTimer = 0;
    const messages = this.#buffer;
    const trimmed = this.#trimmed;
    if (messages.length === 0 && trimmed.length === 0) return;
    this.#buffer = [];
    this.#trimmed = [];
    this.#window.add("newer", {
      messages,
      unreadable: [],
      trimmed,
      before: this.#window.after!,
      after: this.#after,
    });
  }

  /** Closes the stream, and flushes the buffered messages. */
  close(): void {
    this.#source.close();
    globalThis.clearTimeout(this.#reconnectTimer);
    globalThis.clearTimeout(this.#flushTimer);
    this.#flush();
  }
}
