/**
 * The key browser of a compacted topic.
 *
 * @module
 */

import type { JSX } from "preact";
import { apiPath, type KeyPage, type Message, type TopicDetails, usePolled } from "../api/mod.ts";
import { linkToMessage, literalOf, preview, shown } from "../messages/mod.ts";
import {
  ago,
  type Column,
  Empty,
  Failure,
  go,
  linkTo,
  Loading,
  SearchField,
  Table,
  useRoute,
} from "../ui/mod.ts";

const REFRESH_MS = 1000;
const KEY_CHARACTERS = 80;
const VALUE_CHARACTERS = 200;

/** Shows the latest value of each key, and refreshes it every second. */
export function Keys({ topic: { name } }: { topic: TopicDetails }): JSX.Element {
  const { query } = useRoute();
  const search = query.get("search") ?? "";
  const after = query.get("after") ?? undefined;
  const path = ["topics", name, "keys"];
  const { error, refresh, value } = usePolled<KeyPage>(
    apiPath(path, { search, after, decode: "true" }),
    REFRESH_MS,
  );
  const columns: Column<Message>[] = [
    [
      "Key",
      (message) => (
        <a href={linkToMessage(name, message)}>{preview(shown(message, "key")!, KEY_CHARACTERS)}</a>
      ),
      "mono",
    ],
    ["Value", (message) => preview(shown(message, "value")!, VALUE_CHARACTERS), "mono"],
    ["Updated", ({ timestamp }) => ago(timestamp), "quiet"],
    [
      "History",
      ({ key }) => <a href={linkTo(["topics", name], { key: literalOf(key!) })}>Messages</a>,
    ],
  ];
  return (
    <div class="scroll keys">
      <SearchField
        label="Find a key"
        value={search}
        onChange={(search) => go(linkTo(path, { search }), { replaceHistory: true })}
      />
      {error !== null
        ? <Failure error={error} onRetry={refresh} />
        : value === null
        ? <Loading what="keys" />
        : value.messages.length === 0
        ? (
          <Empty title={search === "" ? "No keys" : `No keys match “${search}”`}>
            {search !== "" && (
              <p>
                Enter a decoded key in full, as it is shown. For a part of it, or a binary or
                deleted key,{" "}
                <a href={linkTo(["topics", name], { key: search })}>search the messages</a>.
              </p>
            )}
          </Empty>
        )
        : <Table columns={columns} rows={value.messages} />}
      <nav aria-label="Key pages">
        {after !== undefined && <a href={linkTo(path, { search })}>First page</a>}
        {value?.next != null && <a href={linkTo(path, { search, after: value.next })}>Next page</a>}
      </nav>
    </div>
  );
}
