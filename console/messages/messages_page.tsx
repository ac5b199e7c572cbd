/**
 * The messages of a topic: browse, find, follow, send.
 *
 * @module
 */

import "./messages.css";
import type { JSX } from "preact";
import { useEffect, useMemo, useReducer, useState } from "preact/hooks";
import type { Message, TopicDetails } from "../api/mod.ts";
import {
  count,
  counted,
  Empty,
  Failure,
  go,
  Icon,
  linkTo,
  Loading,
  Remark,
  useRoute,
} from "../ui/mod.ts";
import { useHighlight } from "./highlight.ts";
import { useLive } from "./live_feed.ts";
import { MessageDetails } from "./message_details.tsx";
import { MessageList } from "./message_list.tsx";
import { MessageWindow, type View } from "./message_window.ts";
import { ProduceDialog } from "./produce_dialog.tsx";
import { Toolbar } from "./toolbar.tsx";
import { queryOf, viewOf } from "./view_query.ts";

/** After a shorter absence, a tab that follows a topic goes on where it was, milliseconds. */
const ABSENCE_MS_MAX = 60_000;

/** Places that are named of messages that can't be shown. */
const UNREADABLE_MAX = 5;

/** See above. */
export function MessagesPage({ topic }: { topic: TopicDetails }): JSX.Element {
  const { query } = useRoute();
  const asked = viewOf(topic.name, query);
  // The same object as long as the address asks for the same.
  const view = useMemo(() => asked, [JSON.stringify(asked)]);
  const isLive = query.has("live");
  const { isHidden, visits } = useVisits(isLive);
  const window = useMessageWindow(view, topic, { isLive, visits });
  const [chosen, setChosen] = useState<Message | null>(null);
  const [sending, setSending] = useState<{ original: Message | null } | null>(null);
  const [isAtEnd, setAtEnd] = useState(true);
  useEffect(() => {
    setChosen(null);
    setAtEnd(isLive || view.start.at === "newest");
  }, [view, topic.id]);

  const first = window.messages[0];
  const isFirstWanted = query.has("open");
  useEffect(() => {
    if (isFirstWanted && first !== undefined) setChosen(first);
  }, [window, first === undefined, isFirstWanted]);
  useHighlight(".messages", view.filter);
  const isBroken = useLive(window, view, isLive && !isHidden);
  const show = (change: Partial<View>) => {
    const next = { ...view, ...change };
    const live = isLive && next.start.at === "newest" ? 1 : undefined;
    // Otherwise one would go back through each pause in typing.
    const isSmallChange =
      (view.filter !== "" && next.filter !== "" && view.filter !== next.filter) ||
      (view.start.at === "time" && next.start.at === "time" && view.start !== next.start);
    go(linkTo(["topics", topic.name], { ...queryOf(next), live }), { isSmallChange });
  };
  const setLive = (isLive: boolean) => {
    const isAtNewest = window.ended.has("newer");
    const start = isLive && !isAtNewest ? { at: "newest" } as const : view.start;
    const query = { ...queryOf({ ...view, start }), live: isLive ? 1 : undefined };
    go(linkTo(["topics", topic.name], query), { isSmallChange: true });
    if (isLive) setAtEnd(true);
  };
  const toEnd = () => {
    setAtEnd(true);
    // Live messages come by themselves. This one would be there twice.
    if (!isLive) void window.loadFresh();
  };
  const addCondition = (field: string) => show({ fields: [...new Set([...view.fields, field])] });
  const hasPartitions = topic.partitionCount > 1;
  return (
    <div
      class={`messages ${chosen === null ? "" : "has-details"}`}
      onKeyDown={(event) => event.key === "Escape" && setChosen(null)}
    >
      <div class="toolbar">
        <Toolbar view={view} partitionCount={topic.partitionCount} onChange={show} />
        <span class="actions">
          <button
            type="button"
            class="live"
            aria-pressed={isLive}
            title={isLive ? "Stop adding new messages" : "Show new messages as they arrive"}
            onClick={() => setLive(!isLive)}
          >
            <Icon name={isLive ? "pause" : "play"} />
            {isLive ? "Pause" : "Live"}
          </button>
          <button type="button" class="primary" onClick={() => setSending({ original: null })}>
            Send a message
          </button>
        </span>
      </div>
      <div class="message-area">
        {window.messages.length === 0
          ? <NoMessages window={window} total={topic.messages} isLive={isLive} />
          : (
            <MessageList
              window={window}
              hasPartitions={hasPartitions}
              chosen={chosen}
              onChoose={setChosen}
              isAtEnd={isAtEnd}
              onScrolled={(isAtEnd) => {
                setAtEnd(isAtEnd);
                // Otherwise what one reads would move away.
                if (!isAtEnd && isLive) setLive(false);
              }}
            />
          )}
        {window.hasFresh && !isLive && (
          <button type="button" class="fresh" onClick={toEnd}>
            <Icon name="down" />New messages
          </button>
        )}
      </div>
      <Status window={window} isLive={isLive} isBroken={isBroken} />
      {chosen !== null && (
        <MessageDetails
          topic={topic.name}
          message={chosen}
          hasPartitions={hasPartitions}
          onClose={() => setChosen(null)}
          onSend={() => setSending({ original: chosen })}
          onFilter={addCondition}
        />
      )}
      {sending !== null && (
        <ProduceDialog
          topic={topic.name}
          partitionCount={topic.partitionCount}
          original={sending.original}
          onClose={() => setSending(null)}
          onStored={toEnd}
        />
      )}
    </div>
  );
}

/**
 * Whether the tab is hidden, and how often one has come back to it after a long time while it follows a topic. A browser has
 * six connections to a node for all its tabs, and no tab could load anything if six hidden ones kept theirs.
 */
function useVisits(isLive: boolean): { isHidden: boolean; visits: number } {
  const [{ hiddenSinceMs, visits }, setState] = useState({
    /** `null`: it isn't hidden. */
    hiddenSinceMs: document.hidden ? Date.now() : null,
    visits: 0,
  });
  useEffect(() => {
    const update = () =>
      setState((last) => {
        const sinceMs = last.hiddenSinceMs ?? Date.now();
        if (document.hidden) return { ...last, hiddenSinceMs: sinceMs };
        const isVisit = isLive && Date.now() - sinceMs > ABSENCE_MS_MAX;
        return { hiddenSinceMs: null, visits: isVisit ? last.visits + 1 : last.visits };
      });
    document.addEventListener("visibilitychange", update);
    return () => document.removeEventListener("visibilitychange", update);
  }, [isLive]);
  return { isHidden: hiddenSinceMs !== null, visits };
}

/**
 * Opens a window for the view, and looks for new messages when the topic has grown. One that opens live begins with the
 * newest messages: millions may have come since the last visit.
 */
function useMessageWindow(
  view: View,
  topic: TopicDetails,
  { isLive, visits }: { isLive: boolean; visits: number },
): MessageWindow {
  const [, update] = useReducer<number, void>((version) => version + 1, 0);
  const window = useMemo(() => {
    const start = isLive ? { at: "newest" } as const : view.start;
    return new MessageWindow({ ...view, start }, update);
  }, [view, topic.id, visits]);
  useEffect(() => {
    void window.open();
    return () => window.close();
  }, [window]);
  useEffect(() => void window.checkFresh(), [window, topic.appended]);
  // The topic arrives every few seconds, so the node answers again. Somebody who wakes a laptop comes back before the network.
  useEffect(() => {
    if (/^(unreachable|unavailable)$/.test(window.error?.code ?? "")) void window.retry();
  }, [topic]);
  return window;
}

function NoMessages(
  { isLive, total, window }: {
    window: MessageWindow;
    /** Messages in the topic; `null`: unknown. */
    total: number | null;
    isLive: boolean;
  },
): JSX.Element {
  const { error, isFiltered, loading, scanned } = window;
  if (error !== null) return <Failure error={error} onRetry={() => void window.retry()} />;
  if (loading.size > 0 && !isFiltered) return <Loading what="messages" />;
  if (loading.size > 0) {
    return (
      <Empty title="Searching …">
        <progress max={total ?? scanned} value={scanned} aria-label="Messages looked at" />
        <p>{count(scanned)} messages looked at, none fits yet.</p>
      </Empty>
    );
  }
  if (isLive) return <Empty title="Waiting for messages">They appear here as they arrive.</Empty>;
  if (window.isFiltered) {
    return (
      <Empty title="No message fits">
        <p>{count(window.scanned)} were looked at. Remove a condition, or begin elsewhere.</p>
      </Empty>
    );
  }
  return (
    <Empty title="No messages here">
      <p>Nothing was sent yet, or it is older than what the topic keeps.</p>
    </Empty>
  );
}

/** Says which messages are missing in the list. */
function Unreadable({ ranges }: { ranges: MessageWindow["unreadable"] }): JSX.Element {
  const all = ranges.reduce((sum, range) => sum + range.lastOffset - range.firstOffset + 1, 0);
  const names = ranges.slice(0, UNREADABLE_MAX).map(({ firstOffset, lastOffset, partition }) =>
    `${partition}/${firstOffset}${lastOffset > firstOffset ? `–${lastOffset}` : ""}`
  );
  const more = ranges.length > UNREADABLE_MAX ? " …" : "";
  return (
    <span title="Their batch is damaged, or too long when it is unpacked. Look for a producer with a fault.">
      {counted(all, "message")} can't be shown (partition/offset {names.join(", ")}
      {more})
    </span>
  );
}

/** One line below the list: how much of the topic it shows, and what goes on. */
function Status(
  { isBroken, isLive, window }: { window: MessageWindow; isLive: boolean; isBroken: boolean },
): JSX.Element {
  const { error, isFiltered, loading, messages, scanned, unreadable } = window;
  if (error !== null && messages.length > 0) {
    return (
      <Remark isWarning>
        {error.message}{" "}
        <button type="button" class="plain" onClick={() => void window.retry()}>
          Try again
        </button>
      </Remark>
    );
  }
  return (
    <div class="status" role="status">
      {isLive && (isBroken ? "Connecting again …" : <span class="is-live">Live</span>)}
      {isFiltered
        ? <span>{count(messages.length)} found in {count(scanned)} messages</span>
        : <span>{counted(messages.length, "message")} shown</span>}
      {unreadable.length > 0 && <Unreadable ranges={unreadable} />}
      {isFiltered && loading.size > 0 && (
        <button
          type="button"
          class="plain"
          onClick={() => window.stop()}
        >
          Stop searching
        </button>
      )}
    </div>
  );
}
