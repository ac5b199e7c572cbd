/**
 * Streams new messages over server-sent events.
 *
 * @module
 */

import { useEffect, useState } from "preact/hooks";
import { Backoff } from "../../world/backoff.ts";
import { apiPath, asRequestError, type Message, request } from "../api/mod.ts";
import { filterQuery, type MessageWindow, offsetsBetween, type View } from "./message_window.ts";
import { type Omissions, omissionsOf } from "./omissions.ts";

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
  const canStart = isEnabled && window.after !== null && !window.error?.isRefusal;
  useEffect(() => {
    if (!canStart) return;
    const feed = new LiveFeed(window, view, setReconnecting);
    return () => feed.close();
  }, [window, canStart]);
  return isEnabled && isReconnecting;
}

/** Owns the stream of one window, from its construction until {@link close}. */
export class LiveFeed {
  readonly #window: MessageWindow;
  readonly #view: View;
  readonly #onReconnecting: (isReconnecting: boolean) => void;
  #source: EventSource;
  readonly #closed = new AbortController();
  #buffer: Message[] = [];
  #omissions: Omissions = omissionsOf([]);
  /** Page cursors before and after the buffered events. */
  #before = "";
  #after = "";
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
    this.#source = this.#connect();
  }

  #connect(): EventSource {
    const { topic } = this.#view;
    this.#before = this.#window.after!;
    this.#after = this.#before;
    const query = { after: this.#after, ...filterQuery(this.#view) };
    const path = apiPath(["topics", topic, "messages", "live"], query);
    const source = new EventSource(path);
    source.onerror = () => {
      this.#onReconnecting(true);
      // The browser reconnects automatically with Last-Event-ID, except after an HTTP error, such
      // as 503 from a starting node or 502 from a proxy.
      if (source.readyState !== EventSource.CLOSED) return;
      this.flush();
      // The flush may have connected again.
      this.#source.close();
      const delayMs = BACKOFF.ceilingMs(++this.#failures);
      this.#reconnectTimer = Number(
        globalThis.setTimeout(() => this.#source = this.#connect(), delayMs),
      );
      // An event source doesn't tell the status, so ask whether the user may still read.
      const { signal } = this.#closed;
      request(apiPath(["topics", topic, "messages"], { after: this.#after, limit: 1 }), { signal })
        .catch((cause) => {
          const error = asRequestError(cause);
          if (error.isRefusal) this.#window.fail(error);
        });
    };
    source.onopen = () => {
      this.#failures = 0;
      this.#onReconnecting(false);
    };
    source.onmessage = ({ data, lastEventId }) => {
      const message: Message = JSON.parse(data);
      // A producer may send old timestamps, and the stream has no time range.
      const isOld = Date.parse(message.timestamp ?? "") < Date.parse(this.#view.since);
      if (!isOld) this.#buffer.push(message);
      this.#advanceTo(lastEventId);
    };
    source.addEventListener("trimmed", ({ data, lastEventId }) => {
      this.#omissions.trimmed.push(JSON.parse(data));
      this.#advanceTo(lastEventId);
    });
    source.addEventListener("untested", ({ data, lastEventId }) => {
      this.#omissions[JSON.parse(data).isUndecoded ? "undecoded" : "untested"]++;
      this.#advanceTo(lastEventId);
    });
    return source;
  }

  /** Records the cursor of a buffered event, and schedules a flush. */
  #advanceTo(after: string): void {
    this.#after = after;
    if (this.#flushTimer !== 0) return;
    this.#flushTimer = Number(globalThis.setTimeout(() => this.flush(), BATCH_INTERVAL_MS));
  }

  /** Adds the buffered events. If the window's end has moved, the stream restarts from there. */
  flush(): void {
    globalThis.clearTimeout(this.#flushTimer);
    this.#flushTimer = 0;
    const messages = this.#buffer;
    if (messages.length === 0 && this.#before === this.#after) return;
    const page = { ...this.#omissions, messages, before: this.#before, after: this.#after };
    this.#buffer = [];
    this.#omissions = omissionsOf([]);
    if (this.#window.add("newer", page, page.before)) {
      this.#window.scanned += offsetsBetween(page.before, page.after);
      this.#before = page.after;
    } else {
      this.#source.close();
      this.#source = this.#connect();
    }
  }

  /** Flushes the buffered messages, and closes the stream. */
  close(): void {
    this.flush();
    this.#source.close();
    this.#closed.abort();
    globalThis.clearTimeout(this.#reconnectTimer);
  }
}
