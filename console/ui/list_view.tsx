/**
 * The layout of a list page: topics, groups or users.
 *
 * @module
 */

import type { ComponentChildren, JSX } from "preact";
import { type ListPage, type ListSelection, type ListSource, usePagedList } from "../api/mod.ts";
import { SearchField, Select } from "./controls.tsx";
import { count } from "./format.ts";
import { titleOf } from "./item_page.tsx";
import { Empty, Failure, Loading } from "./notices.tsx";
import { go, linkTo, useRoute } from "./route.ts";
import type { Column } from "./table.tsx";
import { VirtualTable } from "./virtual_table.tsx";

const ROW_HEIGHT_PX = 40;

/** Props of {@link ListView}. */
export interface ListViewProps<Page extends ListPage, Item> {
  /**
   * The list endpoint. Its path is also the page's route. It must keep its identity across renders.
   */
  source: ListSource<Page, Item>;
  /** Singular noun for an item, such as `topic`. */
  one: string;
  /** Columns after the name column. */
  columns: readonly Column<Item>[];
  /** Renders badges after an item's name. */
  badges?: (item: Item) => ComponentChildren;
  /** The button that creates an item. */
  button?: JSX.Element | false;
  /**
   * Whether the first item must be created outside the console. If so, an empty list has no search
   * field or button.
   */
  isCreatedExternally?: boolean;
  /** Content for an empty list. */
  whenEmpty: JSX.Element;
  /** An open dialog. */
  children?: ComponentChildren;
}

/** A searchable, sortable list that loads pages on scroll. */
export function ListView<Page extends ListPage, Item extends { name: string }>(
  props: ListViewProps<Page, Item>,
): JSX.Element {
  const { button, children, columns, isCreatedExternally, one, badges, source } = props;
  const { path } = source;
  const { query } = useRoute();
  const search = query.get("search") ?? "";
  const sort = query.get("sort") ?? "";
  const { list, refresh } = usePagedList(source, { search, sort });
  const select = (selection: Partial<ListSelection>) =>
    go(linkTo([path], { search, sort, ...selection }), { replaceHistory: true });
  /**
   * Renders a column heading. It sorts the list if `source.orders` has an order with the column's
   * name. The sort menu also offers the columns that are hidden on a phone.
   */
  const heading = (head: string, kind?: string) => {
    const order = head === "Name" ? "" : head.toLowerCase();
    const isActive = order === sort;
    const isSortable = source.orders !== undefined && (order === "" || order in source.orders);
    const direction = order === "" ? "ascending" : "descending";
    return (
      <span
        key={head}
        role="columnheader"
        class={kind}
        aria-sort={isActive ? direction : undefined}
      >
        {isSortable
          ? (
            <button type="button" class="sort" onClick={() => select({ sort: order })}>
              {head}
            </button>
          )
          : head}
      </span>
    );
  };
  const title = titleOf(path);
  const hasItems = list.total !== null && (list.total > 0 || search !== "");
  return (
    <div class="page">
      <header class="page-head">
        <h1>{title}</h1>
        {list.total !== null && <span class="quiet">{count(list.total)}</span>}
        {(hasItems || !isCreatedExternally) && (
          <span class="actions">
            {source.orders !== undefined && (
              <Select
                label="Sort"
                value={sort}
                options={["", ...Object.keys(source.orders)].map((order) => [
                  order,
                  `by ${order || "name"}`,
                ])}
                onChange={(sort) => select({ sort })}
              />
            )}
            <SearchField
              label={`Find a ${one}`}
              value={search}
              onChange={(search) => select({ search })}
            />
            {button}
          </span>
        )}
      </header>
      {list.total === null
        ? list.error === null
          ? <Loading what={path} />
          : <Failure error={list.error} onRetry={refresh} />
        : list.total === 0
        ? search === "" ? props.whenEmpty : <Empty title={`No ${one}s match “${search}”`} />
        : (
          <VirtualTable
            label={title}
            total={list.total}
            head={
              <div class={`list-row ${one}-row head`} role="row">
                {heading("Name")}
                {columns.map(([head, _, kind]) => heading(head, kind))}
              </div>
            }
            count={list.items.length}
            rowHeight={ROW_HEIGHT_PX}
            onShown={(from, to) => list.show(from, to)}
            onNear={(edge) => {
              if (edge === "bottom") void list.more();
            }}
            row={(index) => {
              const item = list.items[index]!;
              return (
                <div
                  key={item.name}
                  class={`list-row ${one}-row`}
                  role="row"
                  aria-rowindex={index + 2}
                >
                  <span role="cell" class="name">
                    <a href={linkTo([path, item.name])}>{item.name}</a>
                    {badges?.(item)}
                  </span>
                  {columns.map(([head, cell, kind]) => (
                    <span key={head} role="cell" class={kind}>{cell(item)}</span>
                  ))}
                </div>
              );
            }}
          />
        )}
      {children}
    </div>
  );
}
