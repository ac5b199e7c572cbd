/**
 * A sliding window over a topic's messages. It loads pages in either direction and evicts pages at
 * the opposite end, so memory use is bounded for a topic of any size.
 *
 * @module
 */

import { Backoff } from "../../world/backoff.ts";
import {
  apiPath,
  asRequestError,
  type Message,
  type MessagePage,
  type Query,
  request,
  type RequestError,
} from "../api/mod.ts";
import { type Omissions, omissionsOf } from "./omissions.ts";

/** Maximum number of messages in the window. A single page may exceed it. */
const MESSAGES_MAX = 5000;
/** Maximum total length of the values in the window. A single page may exceed it. */
const CHARACTERS_MAX = 50_000_000;
/** Number of messages per request. */
const PAGE_MESSAGES = 200;
/** The API's maximum number of messages per request. */
const PAGE_MESSAGES_MAX = 1000;
/**
 * Time for which the node may scan in each request of a search. It starts short, so that the first
 * matches appear at once, and grows with each further request.
 */
const SCAN_TIME = new Backoff({ minMs: 100, maxMs: 1000 });

/** The initial position of a view. */
export type Start =
  | { at: "newest" }
  | { at: "oldest" }
  | { at: "offset"; offset: number }
  | { at: "time"; time: string };

/** The topic, start position and filters of a message list. */
export interface View {
  readonly topic: string;
  /** `null` selects all partitions. */
  readonly partition: number | null;
  readonly start: Start;
  /** Substring that the key, the value or a header must contain. */
  readonly filter: string;
  /** Conditions such as `user.id=42`. */
  readonly fields: readonly string[];
  /** The entire key, or empty for any key. */
  readonly key: string;
  /** Conditions such as `trace=7f`. */
  readonly headers: readonly string[];
  /** The time range in ISO 8601. An empty string leaves that end open. */
  readonly since: string;
  readonly until: string;
}

/** The end of the window at which messages are added. */
export type Direction = "older" | "newer";

/** The messages between two page cursors, and what is missing among them. */
export type Page = Omit<MessagePage, "isEnd" | "scanned">;

/** Requests one page from the API. */
type ReadPage = (path: string, options: { signal: AbortSignal }) => Promise<MessagePage>;

/**
 * Holds the loaded messages of one view. The messages page creates a new window when the view
 * changes.
 */
export class MessageWindow {
  /** Ordered by timestamp. */
  messages: readonly Message[] = [];
  /**
   * Virtual index of the first message. Prepending messages decreases it, and evicting old ones
   * increases it.
   */
  base = 0;
  /** Directions in which a load is in progress. */
  readonly loading: Set<Direction> = new Set();
  /** Directions in which the last load reached the end. New messages may have arrived since. */
  readonly ended: Set<Direction> = new Set();
  /** Whether messages have arrived since a load reached the newer end. */
  hasNew = false;
  /** Number of messages that the node has scanned for this view. */
  scanned = 0;
  /** Error of the last request. It blocks loading until {@link retry} is called. */
  error: RequestError | null = null;
  /** Whether the user stopped the search. It blocks loading until {@link retry} is called. */
  isStopped = false;

  readonly #view: View;
  readonly #onChange: () => void;
  readonly #read: ReadPage;
  #requests = new AbortController();
  #pages: Page[] = [];
  #retryDirection: Direction = "older";
  /** The last page that reached the end of the topic. It lists what open transactions hid. */
  #topicEnd: Partial<MessagePage> = {};

  /** @param onChange Called when a public field changes. */
  constructor(view: View, onChange: () => void, read: ReadPage = request) {
    this.#read = read;
    this.#view = view;
    this.#onChange = onChange;
  }

  /** Whether the view has any filter. */
  get isFiltered(): boolean {
    const { fields, filter, headers, key, since, until } = this.#view;
    return [fields, filter, headers, key, since, until].some(({ length }) => length > 0);
  }

  /** What is missing from {@link messages}. */
  get omissions(): Omissions {
    const ends = offsetsOf(this.after ?? "");
    const blockedAt = offsetsOf(this.#topicEnd.after ?? "");
    return {
      ...omissionsOf(this.#pages),
      // The live feed moves on when a transaction has ended. A view may start within its range.
      behindTransaction: omissionsOf([this.#topicEnd]).behindTransaction.filter(({ partition }) =>
        ends.get(partition)! <= blockedAt.get(partition)!
      ),
    };
  }

  /** Page cursor after the last message, or `null` before the first load. */
  get after(): string | null {
    return this.#cursorAt("newer");
  }

  #cursorAt(direction: Direction): string | null {
    return (direction === "older" ? this.#pages[0]?.before : this.#pages.at(-1)?.after) ?? null;
  }

  /** Loads the first page. */
  async open(): Promise<void> {
    const { at } = this.#view.start;
    if (at === "newest") this.ended.add("newer");
    if (at === "oldest") this.ended.add("older");
    await this.load(at === "newest" ? "older" : "newer");
  }

  /** Loads a page of messages. With a filter, this may take many requests. */
  async load(direction: Direction): Promise<void> {
    // Without this check, a list scrolled to its end would retry an unreachable node in a tight
    // loop.
    if (this.error !== null || this.isStopped) return;
    if (this.loading.has(direction) || this.ended.has(direction)) return;
    this.loading.add(direction);
    this.#onChange();
    const { signal } = this.#requests;
    try {
      for (let found = 0, requests = 1; found < PAGE_MESSAGES; requests++) {
        const scanMs = SCAN_TIME.ceilingMs(requests);
        const from = this.#cursorAt(direction);
        const { start } = this.#view;
        const cursor = from === null && start.at === "time"
          ? await this.#seek(start.time, signal)
          : from;
        const page = await this.#read(this.#pathOf(direction, { cursor, scanMs }), { signal });
        if (signal.aborted) return;
        // The list asks again if it still needs a page.
        if (!this.add(direction, page, from)) break;
        found += page.messages.length;
        this.scanned += page.scanned;
        const isAtTopicEnd = direction === "newer" ? page.isEnd : from === null;
        if (isAtTopicEnd) this.#topicEnd = { ...page, messages: [] };
        if (page.isEnd) this.ended.add(direction);
        if (page.isEnd || !this.isFiltered) break;
      }
    } catch (error) {
      if (signal.aborted) return;
      this.error = asRequestError(error);
      this.#retryDirection = direction;
    }
    this.loading.delete(direction);
    this.#onChange();
  }

  /**
   * Returns the page cursor at which a time begins.
   *
   * The API starts each partition at its first message at or after the time. If that one is dated
   * five hours ahead, any number of older messages follow it. So this method reads a page without
   * the older messages, and starts each partition at its first one that isn't newer than the page's
   * last. The message with the future timestamp then stays above the start.
   */
  async #seek(time: string, signal: AbortSignal): Promise<string> {
    const { partition, topic } = this.#view;
    const query = { partition: partition ?? undefined, time, since: time, limit: PAGE_MESSAGES };
    const messages: Message[] = [];
    let after = "";
    for (let isSkipping = true; isSkipping && messages.length < PAGE_MESSAGES;) {
      const path = apiPath(["topics", topic, "messages"], { ...query, after });
      const page = await this.#read(path, { signal });
      messages.push(...page.messages);
      after = page.after;
      isSkipping = !page.isEnd && (page.scanned > page.messages.length || messages.length === 0);
    }
    const lastMs = Date.parse(messages.at(-1)?.timestamp ?? "");
    const inOrder = messages.filter(({ timestamp }) => !(Date.parse(timestamp ?? "") > lastMs));
    return after.replace(CURSOR_ENTRY, (entry, at) => {
      const first = inOrder.find((message) => message.partition === +at);
      return first === undefined ? entry : `${at}:${first.offset}`;
    });
  }

  #pathOf(
    direction: Direction,
    { cursor, ...limits }: { cursor: string | null; limit?: number; scanMs?: number },
  ): string {
    const { partition, since, topic, until } = this.#view;
    const query: Query = {
      limit: PAGE_MESSAGES,
      ...limits,
      ...filterQuery(this.#view),
      since,
      until,
      ...(cursor !== null
        ? { [direction === "older" ? "before" : "after"]: cursor }
        : { ...startQuery(this.#view.start), partition: partition ?? undefined }),
    };
    return apiPath(["topics", topic, "messages"], query);
  }

  /** Retries the failed load, or continues the stopped search. */
  async retry(): Promise<void> {
    this.error = null;
    this.isStopped = false;
    await this.load(this.#retryDirection);
  }

  /** Checks for messages after the last one, without adding them to the window. */
  async checkForNew(): Promise<void> {
    if (this.isStopped || this.hasNew || !this.ended.has("newer") || this.after === null) return;
    const { signal } = this.#requests;
    const { after } = this;
    const page = await this.#read(this.#pathOf("newer", { cursor: after, limit: 1 }), {
      signal,
    }).catch(() => null);
    // Ignore the response if newer messages were loaded during the request. Compare `after` with
    // its earlier value for that, not with `page.before`, which also differs if the topic has
    // merely gained partitions.
    if (page === null || after !== this.after) return;
    this.hasNew = page.messages.length > 0 || page.trimmed.length > 0;
    if (page.isEnd && !this.hasNew) this.#topicEnd = page;
    this.#onChange();
  }

  /** Loads the messages that arrived after the last one. */
  async loadNew(): Promise<void> {
    if (this.after === null) return;
    this.isStopped = false;
    this.ended.delete("newer");
    await this.load("newer");
  }

  /** Stops the search, and keeps the messages found so far. */
  stop(): void {
    this.isStopped = true;
    this.#retryDirection = [...this.loading][0] ?? this.#retryDirection;
    this.#requests.abort();
    this.#requests = new AbortController();
    this.loading.clear();
    this.#onChange();
  }

  /**
   * Adds a page, and evicts pages at the opposite end while the window exceeds its limits.
   *
   * ⛔ Returns false, and adds nothing, unless the window still ends at `from`, the cursor at which
   * the page was read. Loads, the live feed and evictions all move that end. For example, the list
   * and the feed both read after offset 100, and the slower of them would add 101 again.
   */
  add(direction: Direction, page: Page, from: string | null): boolean {
    if (from !== this.#cursorAt(direction)) return false;
    if (from === null) page = { ...page, before: earlierCursor(page.before, page.after) };
    if (direction === "older") {
      this.#pages.unshift(page);
      this.base -= page.messages.length;
    } else {
      this.#pages.push(page);
      this.hasNew = false;
    }
    while (this.#pages.length > 1 && this.#isTooLarge()) this.#evictOpposite(direction);
    this.messages = this.#pages.flatMap(({ messages }) => messages);
    this.#onChange();
    return true;
  }

  #isTooLarge(): boolean {
    let characters = 0;
    let messages = 0;
    for (const page of this.#pages) {
      messages += page.messages.length;
      for (const { decoded, value } of page.messages) {
        characters += decoded?.value?.json?.length ?? 0;
        characters += typeof value === "string" ? value.length : value?.base64.length ?? 0;
      }
    }
    return messages > MESSAGES_MAX || characters > CHARACTERS_MAX;
  }

  #evictOpposite(growthDirection: Direction): void {
    if (growthDirection === "newer") {
      this.base += this.#pages.shift()!.messages.length;
      this.ended.delete("older");
    } else {
      this.#pages.pop();
      this.ended.delete("newer");
    }
  }

  /** Shows an error of the live feed. */
  fail(error: RequestError): void {
    this.error = error;
    this.#retryDirection = "newer";
    this.#onChange();
  }

  /** Cancels all requests. */
  close(): void {
    this.#requests.abort();
  }
}

/** Matches a partition and its offset in a page cursor, such as `0:17,1:5@id`. */
const CURSOR_ENTRY = /(\d+):(\d+)/g;

function offsetsOf(cursor: string): Map<number, number> {
  return new Map([...cursor.matchAll(CURSOR_ENTRY)].map(([, at, offset]) => [+at!, +offset!]));
}

/**
 * Limits each offset of `cursor` to that of `limit`. A start offset may lie beyond the end of a
 * partition. Reading backward from there would return the messages that arrive later.
 */
function earlierCursor(cursor: string, limit: string): string {
  const limits = offsetsOf(limit);
  return cursor.replace(
    CURSOR_ENTRY,
    (_, at, offset) => `${at}:${Math.min(+offset, limits.get(+at) ?? Infinity)}`,
  );
}

/** Counts the offsets between two page cursors. */
export function offsetsBetween(before: string, after: string): number {
  const starts = offsetsOf(before);
  return [...offsetsOf(after)].reduce((sum, [at, end]) => sum + end - (starts.get(at) ?? 0), 0);
}

/** Returns the API's parameters for the filters on a message's content. */
export function filterQuery({ fields, filter, headers, key }: Omit<View, "topic">): Query {
  return { search: filter, key, header: headers, field: fields, decode: "true" };
}

/** Returns the API's parameters for reading an entire view forward. */
export function firstPageQuery(view: View): Query {
  const { partition, since, start, until } = view;
  // Older timestamps may follow the first message of a start time.
  const isStartLater = start.at === "time" && !(Date.parse(since) > Date.parse(start.time));
  return {
    ...filterQuery(view),
    since: isStartLater ? start.time : since,
    until,
    partition: partition ?? undefined,
    ...startQuery(start.at === "newest" ? { at: "oldest" } : start),
    limit: PAGE_MESSAGES_MAX,
  };
}

/**
 * Converts a start position to the API's parameters. Without any, the API starts at the newest
 * messages.
 */
function startQuery({ at, ...position }: Start): Query {
  return at === "oldest" ? { offset: 0 } : position;
}
