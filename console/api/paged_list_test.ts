import assert from "node:assert/strict";
import { PagedList } from "./paged_list.ts";

interface Item {
  name: string;
  size: number;
}

Deno.test("PagedList sorts all items, not only those of the first page", async () => {
  const items = Array.from({ length: 2500 }, (_, index): Item => (
    { name: `${index}`.padStart(4, "0"), size: index % 1999 }
  ));
  const { fetch } = globalThis;
  globalThis.fetch = (path) => {
    const query = new URLSearchParams(`${path}`.split("?")[1]);
    const rest = items.filter(({ name }) => name > (query.get("after") ?? ""));
    const page = rest.slice(0, Number(query.get("limit")));
    const next = page.length < rest.length ? page.at(-1)!.name : null;
    return Promise.resolve(Response.json({ items: page, total: items.length, next }));
  };
  try {
    const source = {
      path: "things",
      itemsOf: (page: { items: Item[]; total: number; next: string | null }) => page.items,
      onRead: () => {},
      orders: { size: ({ size }: Item) => size },
    };
    const read = async (sort: string) => {
      const list = new PagedList(source, { search: "", sort }, () => {});
      await list.refresh(new AbortController().signal);
      return list.items;
    };
    const bySize = await read("size");
    assert.equal(bySize.length, items.length);
    assert.deepEqual(bySize.slice(0, 2).map(({ name }) => name), ["1998", "1997"]);
    items.length = 10;
    assert.deepEqual(await read("toString"), items);
  } finally {
    globalThis.fetch = fetch;
  }
});

Deno.test("PagedList shows each item once, even after insertions and deletions", async () => {
  let names = Array.from({ length: 250 }, (_, index) => `topic ${index + 1000}`);
  const { fetch } = globalThis;
  globalThis.fetch = (path) => {
    const after = new URLSearchParams(`${path}`.split("?")[1]).get("after") ?? "";
    const rest = names.filter((name) => name > after);
    const page = rest.slice(0, 100);
    const next = page.length < rest.length ? page.at(-1)! : null;
    return Promise.resolve(Response.json({ items: page, total: names.length, next }));
  };
  try {
    const source = {
      path: "things",
      itemsOf: (page: { items: string[]; total: number; next: string | null }) => page.items,
      onRead: () => {},
    };
    const list = new PagedList(source, { search: "", sort: "" }, () => {});
    const { signal } = new AbortController();
    await list.refresh(signal);
    await list.more();
    await list.more();
    list.show(0, 250);
    names = ["a new one", ...names];
    await list.refresh(signal);
    assert.deepEqual(list.items, names);
    names = names.slice(60);
    await list.refresh(signal);
    assert.deepEqual(list.items, names);
  } finally {
    globalThis.fetch = fetch;
  }
});
