/**
 * The message browser of a topic: browse, search, tail and produce.
 *
 * @module
 */

import "./messages.css";
import type { JSX } from "preact";
import { useEffect, useMemo, useReducer, useRef, useState } from "preact/hooks";
import { type Message, type TopicDetails, useMay, useStaleness } from "../api/mod.ts";
import {
  count,
  counted,
  Empty,
  Failure,
  go,
  Icon,
  linkTo,
  Loading,
  Notice,
  useListener,
  useRoute,
} from "../ui/mod.ts";
import type { Display } from "./columns.ts";
import { ColumnsDialog } from "./columns_dialog.tsx";
import { searchCommands } from "./commands.ts";
import { DownloadDialog } from "./download_dialog.tsx";
import { FilterButtons, FilterChips } from "./filters.tsx";
import { useHighlight } from "./highlight.ts";
import { useLiveFeed } from "./live_feed.ts";
import { MessageDetails } from "./message_details.tsx";
import { MessageList } from "./message_list.tsx";
import { MessageWindow, offsetsBetween, type View } from "./message_window.ts";
import { omissionTexts } from "./omissions.ts";
import { ProduceDialog } from "./produce_dialog.tsx";
import { ShareDialog } from "./share_dialog.tsx";
import { Toolbar } from "./toolbar.tsx";
import { displayOf, displayQuery, linkToMessage, queryOf, viewOf } from "./view_query.ts";

/**
 * A live view that was hidden for longer than this restarts at the newest messages instead of
 * resuming.
 */
const ABSENCE_MS_MAX = 60_000;

/** Number of messages by which a live list may lag. */
const LIVE_LAG_MAX = 1000;

/** Shows the toolbar, the message list and the detail pane. */
export function MessagesPage({ topic }: { topic: TopicDetails }): JSX.Element {
  const { query } = useRoute();
  const requested = viewOf(topic.name, query);
  // Keep the object's identity until the URL selects a different view.
  const view = useMemo(() => requested, [JSON.stringify(requested)]);
  const display = displayOf(query);
  const isLive = query.has("live");
  const { isHidden, resumeCount } = useTabVisibility(isLive);
  const [restarts, restart] = useReducer<number, void>((count) => count + 1, 0);
  const window = useMessageWindow(view, topic, { isLive, resumeCount: resumeCount + restarts });
  useKeptCurrent(window, isLive && !window.isFiltered ? topic : null, {
    partition: view.partition,
    restart,
  });
  const [selected, setSelected] = useState<Message | null>(null);
  const may = useMay();
  const [sending, setSending] = useState<{ original: Message | null } | null>(null);
  const [isAtEnd, setAtEnd] = useState(true);
  useEffect(() => {
    setSelected(null);
    setAtEnd(isLive || view.start.at === "newest");
  }, [view, topic.id]);

  const first = window.messages[0];
  const opensFirst = query.has("open");
  const linkedOffset = opensFirst && view.start.at === "offset" ? view.start.offset : null;
  const isMissing = useMemo(
    () => linkedOffset !== null && window.after !== null && first?.offset !== linkedOffset,
    [window, window.after === null, linkedOffset],
  );
  useEffect(() => {
    if (opensFirst && first !== undefined && !isMissing) setSelected(first);
  }, [window, first === undefined, opensFirst]);
  useHighlight(".messages", view.filter);
  const isReconnecting = useLiveFeed(window, view, isLive && !isHidden);
  const show = (change: Partial<View>) => {
    const next = { ...view, ...change };
    const isJump = change.start !== undefined && change.start.at !== "newest";
    const live = isLive && !isJump && next.until === "" ? 1 : undefined;
    // Don't add a browser history entry for each pause in typing.
    const replaceHistory =
      (view.filter !== "" && next.filter !== "" && view.filter !== next.filter) ||
      (view.start.at === "time" && next.start.at === "time" && view.start !== next.start);
    go(linkTo(["topics", topic.name], { ...queryOf(next), ...displayQuery(display), live }), {
      replaceHistory,
    });
  };
  const setLive = (isLive: boolean) => {
    const isAtNewest = window.ended.has("newer") && !window.hasNew;
    if (isLive && !isAtNewest) restart();
    const start = isLive && !isAtNewest ? { at: "newest" } as const : view.start;
    const query = {
      ...queryOf({ ...view, start, until: "" }),
      ...displayQuery(display),
      live: isLive ? 1 : undefined,
    };
    go(linkTo(["topics", topic.name], query), { replaceHistory: true });
    if (isLive) setAtEnd(true);
  };
  const scrollToEnd = async () => {
    // In live mode the feed delivers the message.
    if (!isLive) await window.loadNew();
    // A list that followed a distant end would page through all messages before it.
    if (window.ended.has("newer")) return setAtEnd(true);
    setAtEnd(view.start.at === "newest");
    if (view.start.at === "newest") restart();
  };
  // If the page was opened by a link to one message, the view is limited to that message's
  // partition and offset. A search drops both limits, so that it covers the entire topic.
  const search = (change: Partial<View>) =>
    show({ ...opensFirst && { partition: null, start: { at: "newest" } }, ...change });
  const select = (message: Message) => {
    setSelected(message);
    // Unlike `go()`, this doesn't reload the list at the new offset.
    if (opensFirst) history.replaceState(null, "", linkToMessage(topic.name, message));
  };
  const setDisplay = (next: Display) =>
    go(
      linkTo(["topics", topic.name], {
        ...queryOf(view),
        ...displayQuery(next),
        live: isLive ? 1 : undefined,
      }),
    );
  const hasPartitions = topic.partitionCount > 1;
  return (
    <div
      class={`messages ${selected === null ? "" : "has-details"}`}
      onKeyDown={(event) =>
        event.key === "Escape" && !(event.target as Element).closest("dialog") && setSelected(null)}
    >
      <div class="toolbar">
        <Toolbar
          view={view}
          partitionCount={topic.partitionCount}
          onChange={show}
          onSearch={(filter) => search({ filter })}
        />
        <span class="actions">
          <button
            type="button"
            class="live"
            aria-pressed={isLive}
            title={isLive ? "Pause live updates" : "Show new messages as they arrive"}
            onClick={() => setLive(!isLive)}
          >
            <Icon name={isLive ? "pause" : "play"} />
            {isLive ? "Pause" : "Live"}
          </button>
          {!topic.mirror && may("write", "topic", topic.name) && (
            <button
              type="button"
              class="primary"
              onClick={() => setSending({ original: null })}
            >
              Send a message
            </button>
          )}
        </span>
        <div class="filter-bar">
          <FilterButtons view={view} messages={window.messages} onChange={search} />
          <ResultActions
            topic={topic}
            view={view}
            window={window}
            display={display}
            onDisplay={setDisplay}
          />
        </div>
        <FilterChips view={view} onChange={show} />
        {isMissing && (
          <Notice isWarning>
            There is no message at offset{" "}
            {count(linkedOffset)}. Retention or compaction may have deleted it.
          </Notice>
        )}
      </div>
      <div class="message-area">
        {window.messages.length === 0
          ? <NoMessages window={window} total={topic.messageCount} isLive={isLive} />
          : (
            <MessageList
              window={window}
              display={display}
              hasPartitions={hasPartitions}
              selected={selected}
              onChoose={select}
              isAtEnd={isAtEnd}
              onScrolled={(isAtEnd) => {
                setAtEnd(isAtEnd);
                // Pause, so that new messages don't scroll the visible rows away.
                if (!isAtEnd && isLive) setLive(false);
              }}
            />
          )}
        {window.hasNew && !isLive && (
          <button type="button" class="fresh" onClick={scrollToEnd}>
            <Icon name="down" />New messages
          </button>
        )}
      </div>
      <Status window={window} isLive={isLive} isReconnecting={isReconnecting} />
      {selected !== null && (
        <MessageDetails
          view={view}
          display={display}
          message={selected}
          hasPartitions={hasPartitions}
          onClose={() => setSelected(null)}
          onSend={() => setSending({ original: selected })}
          onFilter={search}
        />
      )}
      {sending !== null && (
        <ProduceDialog
          sample={window.messages.findLast(({ value }) => value !== null)}
          topic={topic.name}
          partitionCount={topic.partitionCount}
          original={sending.original}
          onClose={() => setSending(null)}
          onProduced={() => {
            if (window.ended.has("newer")) void scrollToEnd();
          }}
        />
      )}
    </div>
  );
}

/** The buttons that act on the listed messages, with their dialogs. */
function ResultActions({ display, onDisplay, topic, view, window }: {
  topic: TopicDetails;
  view: View;
  window: MessageWindow;
  display: Display;
  onDisplay: (display: Display) => void;
}): JSX.Element {
  const [open, setOpen] = useState<"Columns" | "Download" | "Share" | null>(null);
  const close = () => setOpen(null);
  return (
    <div class="actions" role="group" aria-label="Result">
      {([["Columns", "columns"], ["Download", "download"], ["Share", "link"]] as const).map((
        [name, icon],
      ) => (
        <button key={name} type="button" class="plain" onClick={() => setOpen(name)}>
          <Icon name={icon} />
          {name}
        </button>
      ))}
      {open === "Columns" && (
        <ColumnsDialog
          display={display}
          messages={window.messages}
          onChange={onDisplay}
          onClose={close}
        />
      )}
      {open === "Download" && (
        <DownloadDialog
          partitionCount={topic.partitions.length}
          view={view}
          display={display}
          window={window}
          onClose={close}
        />
      )}
      {open === "Share" && (
        <ShareDialog
          title="Share this search"
          link={location.hash}
          commandsOf={(connection) => searchCommands(connection, view)}
          onClose={close}
        />
      )}
    </div>
  );
}

/**
 * Returns whether the tab is hidden, and how often a live view was shown again after a long
 * absence. Hidden tabs must close their streams: a browser allows six connections per host, so six
 * hidden tabs would block all requests.
 */
function useTabVisibility(isLive: boolean): { isHidden: boolean; resumeCount: number } {
  const [{ hiddenSinceMs, resumeCount }, setState] = useState({
    /** `null` while the tab is visible. */
    hiddenSinceMs: document.hidden ? Date.now() : null,
    resumeCount: 0,
  });
  useListener(document, "visibilitychange", () =>
    setState((last) => {
      const sinceMs = last.hiddenSinceMs ?? Date.now();
      if (document.hidden) return { ...last, hiddenSinceMs: sinceMs };
      const isLongAbsence = isLive && Date.now() - sinceMs > ABSENCE_MS_MAX;
      return {
        hiddenSinceMs: null,
        resumeCount: isLongAbsence ? last.resumeCount + 1 : last.resumeCount,
      };
    }));
  return { isHidden: hiddenSinceMs !== null, resumeCount };
}

/**
 * Creates the {@link MessageWindow} that loads the view's messages, and checks for new messages
 * when the topic's end offset advances. A live view starts at the newest messages, because millions
 * may have arrived while the tab was hidden.
 */
function useMessageWindow(
  view: View,
  topic: TopicDetails,
  { isLive, resumeCount }: { isLive: boolean; resumeCount: number },
): MessageWindow {
  const [, update] = useReducer<number, void>((version) => version + 1, 0);
  const window = useMemo(() => {
    const start = isLive ? { at: "newest" } as const : view.start;
    return new MessageWindow({ ...view, start }, update);
  }, [view, topic.id, resumeCount]);
  useEffect(() => {
    void window.open();
    return () => window.close();
  }, [window]);
  useEffect(() => {
    window.checkForNew();
  }, [window, topic.appended]);
  // Retry a load that failed because the node was unreachable, as often happens after a laptop
  // wakes. A new value of `topic` comes from a successful poll, so the node is reachable again.
  useEffect(() => {
    if (/^(unreachable|unavailable)$/.test(window.error?.code ?? "")) void window.retry();
  }, [topic]);
  return window;
}

/**
 * Restarts a live list at the newest messages if its feed is too slow: it has advanced since the
 * last poll of `topic`, but is still far from the end that this poll showed.
 */
function useKeptCurrent(
  window: MessageWindow,
  topic: TopicDetails | null,
  { partition, restart }: { partition: number | null; restart: () => void },
): void {
  const last = useRef<{ after: string | null; ends: string } | null>(null);
  useEffect(() => {
    const { after } = window;
    const previous = last.current;
    const ends = topic?.partitions.filter((each) =>
      each.partition === (partition ?? each.partition)
    )
      .map(({ endOffset, partition }) => `${partition}:${endOffset ?? 0}`).join();
    last.current = ends === undefined ? null : { after, ends };
    if (topic === null || previous === null || after === null || after === previous.after) return;
    if (offsetsBetween(after, previous.ends) > LIVE_LAG_MAX) restart();
  }, [topic]);
}

function NoMessages(
  { isLive, total, window }: {
    window: MessageWindow;
    /** Number of messages in the topic, or `null` if unknown. */
    total: number | null;
    isLive: boolean;
  },
): JSX.Element {
  const { error, isFiltered, loading, scanned } = window;
  if (error !== null) {
    return (
      <Failure
        error={error}
        onRetry={() => {
          void window.retry();
        }}
      />
    );
  }
  if (window.isStopped) {
    return (
      <Empty title="Search stopped">
        <p>{counted(scanned, "message")} scanned, no matches yet.</p>
      </Empty>
    );
  }
  // The first render precedes the first request.
  const isLoading = loading.size > 0 || window.after === null;
  if (isLoading && !isFiltered) return <Loading what="messages" />;
  if (isLoading) {
    return (
      <Empty title="Searching …">
        <progress max={total ?? scanned} value={scanned} aria-label="Messages scanned" />
        <p>{counted(scanned, "message")} scanned, no matches yet.</p>
        <p>A time range makes a search faster.</p>
      </Empty>
    );
  }
  if (isLive) return <Empty title="Waiting for messages">They appear here as they arrive.</Empty>;
  if (omissionTexts(window.omissions).length > 0) {
    return (
      <Empty title={isFiltered ? "The search is incomplete" : "The list is incomplete"}>
        <p>
          Nothing was found in the messages that could be read. The line below lists the others.
        </p>
      </Empty>
    );
  }
  if (window.isFiltered) {
    return (
      <Empty title="No matching messages">
        <p>{counted(scanned, "message")} scanned. Remove a filter, or change the start.</p>
      </Empty>
    );
  }
  return (
    <Empty title="No messages here">
      <p>No messages were produced in this range, or retention has deleted them.</p>
    </Empty>
  );
}

/** The status line below the list: message counts, connection state and search progress. */
function Status(
  { isReconnecting, isLive, window }: {
    window: MessageWindow;
    isLive: boolean;
    isReconnecting: boolean;
  },
): JSX.Element {
  const { error, isFiltered, loading, messages, omissions, scanned } = window;
  // The stream of a node that hangs stays open.
  const isUnreachable = useStaleness()?.error.code === "unreachable";
  if (error !== null && messages.length > 0) {
    return (
      <Notice isWarning>
        {error.message}{" "}
        <button
          type="button"
          class="plain"
          onClick={() => {
            void window.retry();
          }}
        >
          Retry
        </button>
      </Notice>
    );
  }
  return (
    <div class="status" role="status">
      {isLive &&
        (isReconnecting || isUnreachable ? "Reconnecting …" : <span class="is-live">Live</span>)}
      {isFiltered
        ? <span>{count(messages.length)} found in {counted(scanned, "message")}</span>
        : window.after !== null && <span>{counted(messages.length, "message")} shown</span>}
      {isFiltered && messages.length > 0 && loading.size === 0 && !window.isStopped &&
        window.ended.size < 2 && <span>Scroll for more</span>}
      {omissionTexts(omissions).map((text) => <span key={text}>{text}</span>)}
      {isFiltered && (loading.size > 0 || window.isStopped) && (
        <button
          type="button"
          class="plain"
          onClick={() => window.isStopped ? window.retry() : window.stop()}
        >
          {window.isStopped ? "Continue searching" : "Stop searching"}
        </button>
      )}
    </div>
  );
}
