/**
 * Paginated lists. Pages load as the user scrolls, and only visible pages are refreshed. The API
 * sorts by name, so any other sort order loads all pages.
 *
 * @module
 */

import { useMemo, useReducer } from "preact/hooks";
import { POLL_TIMEOUT_MS, usePolling } from "./polling.ts";
import { apiPath, asRequestError, type Query, request, type RequestError } from "./request.ts";

const PAGE_ITEMS = 100;
/** Maximum page size of the API. */
const PAGE_ITEMS_MAX = 1000;
const REFRESH_MS = 5000;

/** Fields common to all paginated responses. */
export interface ListPage {
  readonly total: number;
  readonly next: string | null;
}

/** Describes a list endpoint. */
export interface ListSource<Page extends ListPage, Item> {
  /** Last segment of the endpoint's path, such as `topics`. */
  readonly path: string;
  /** Additional query parameters. */
  readonly query?: Query;
  readonly itemsOf: (page: Page) => readonly Item[];
  /** Called for each item every time it is loaded. */
  readonly onRead: (item: Item) => void;
  /** Sort keys other than the name. They sort in descending order. */
  readonly orders?: Readonly<Record<string, (item: Item) => number>>;
}

/** The filter and sort order of a list. */
export interface ListSelection {
  /** Substring that names must contain. An empty string matches all names. */
  readonly search: string;
  /** A key of {@link ListSource.orders}. Any other value sorts by name. */
  readonly sort: string;
}

/** Holds the loaded pages of one list. {@link usePagedList} creates and refreshes it. */
export class PagedList<Page extends ListPage, Item> {
  items: readonly Item[] = [];
  /** Number of items that match the search, or `null` until the first page is loaded. */
  total: number | null = null;
  error: RequestError | null = null;
  readonly #source: ListSource<Page, Item>;
  readonly #search: string;
  /** Sort key, or `null` for the API's order (by name). */
  readonly #order: ((item: Item) => number) | null;
  readonly #onChange: () => void;
  readonly #pages: Page[] = [];
  #isLoading = false;
  #visibleRange = { from: 0, to: 0 };

  constructor(
    source: ListSource<Page, Item>,
    { search, sort }: ListSelection,
    onChange: () => void,
  ) {
    this.#source = source;
    this.#search = search;
    this.#order = Object.entries(source.orders ?? {}).find(([name]) => name === sort)?.[1] ?? null;
    this.#onChange = onChange;
  }

  /** Sets the range of visible items. */
  show(from: number, to: number): void {
    this.#visibleRange = { from, to };
  }

  /** Reads the next page, if there is one. */
  async more(): Promise<void> {
    const after = this.#pages.at(-1)?.next;
    if (this.#isLoading || this.#order !== null || after === undefined || after === null) return;
    // After an error, leave the retry to the next refresh.
    if (this.error !== null) return;
    this.#isLoading = true;
    await this.#read(this.#pages.length, after).catch(() => {});
    this.#isLoading = false;
  }

  /** Reloads the visible pages. @throws {RequestError} */
  async refresh(signal: AbortSignal): Promise<void> {
    if (this.#order !== null) return await this.#readAll(signal);
    const first = Math.floor(this.#visibleRange.from / PAGE_ITEMS);
    const last = Math.floor(Math.max(0, this.#visibleRange.to - 1) / PAGE_ITEMS);
    for (let index = first; index <= last; index++) {
      // Use the previous page's current cursor. A stale one would skip or repeat items after an
      // insertion or deletion.
      const after = index === 0 ? undefined : this.#pages[index - 1]?.next ?? null;
      if (after === null) break;
      await this.#read(index, after, signal);
    }
  }

  async #readAll(signal: AbortSignal): Promise<void> {
    let index = 0;
    let after: string | null | undefined;
    while (after !== null) {
      await this.#read(index, after, signal);
      if (signal.aborted) return;
      after = this.#pages[index++]!.next;
    }
    this.#pages.length = index;
  }

  async #read(index: number, after: string | undefined, signal?: AbortSignal): Promise<void> {
    const path = apiPath([this.#source.path], {
      ...this.#source.query,
      limit: this.#order === null ? PAGE_ITEMS : PAGE_ITEMS_MAX,
      after,
      search: this.#search,
    });
    try {
      const page = await request<Page>(path, {
        ...signal && { signal },
        timeoutMs: POLL_TIMEOUT_MS,
      });
      this.#pages[index] = page;
      if (page.next === null) this.#pages.length = index + 1;
      this.total = page.total;
      this.error = null;
      this.#source.itemsOf(page).forEach(this.#source.onRead);
      const items = this.#pages.flatMap((page) => this.#source.itemsOf(page));
      const order = this.#order;
      this.items = order === null ? items : items.toSorted((a, b) => order(b) - order(a));
    } catch (error) {
      if (signal?.aborted) return;
      this.error = asRequestError(error);
      if (this.error.isRefusal) {
        this.#pages.length = 0;
        this.#visibleRange = { from: 0, to: 0 };
        this.items = [];
        this.total = null;
      }
      throw error;
    } finally {
      this.#onChange();
    }
  }
}

/**
 * Returns the list for a selection, and refreshes it periodically. `source` must keep its identity
 * across renders.
 */
export function usePagedList<Page extends ListPage, Item>(
  source: ListSource<Page, Item>,
  { search, sort }: ListSelection,
): { list: PagedList<Page, Item>; refresh: () => void } {
  const [, update] = useReducer<number, void>((version) => version + 1, 0);
  const list = useMemo(
    () => new PagedList(source, { search, sort }, update),
    [source, search, sort],
  );
  const refresh = usePolling((signal) => list.refresh(signal), {
    everyMs: REFRESH_MS,
    key: `${sort} ${search}`,
  });
  return { list, refresh };
}
