/**
 * A table of any length, of which only the visible rows exist.
 *
 * @module
 */

import "./virtual_table.css";
import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

/** Rows above and below the visible ones. */
const SPARE_ROWS = 10;
/** `onNear` is called when fewer rows than these are left. */
const NEAR_ROWS = 40;

/** What a table shows. */
export interface VirtualTableProps {
  label: string;
  /** The row with the names of the columns. It stays at the top. */
  head: JSX.Element;
  /** Number of rows. */
  count: number;
  /** Number of rows that there are in all, if more can be loaded. */
  total?: number;
  /** Height of each row in pixels. */
  rowHeight: number;
  row: (index: number) => JSX.Element;
  /** Tells which rows exist. */
  onShown?: (from: number, to: number) => void;
  /** Few rows are left in a direction. Called again after each change. */
  onNear?: (edge: "top" | "bottom") => void;
  /** For tables that grow at both ends. */
  growing?: {
    /** Falls by one for each row that is added at the top. What one sees stays in its place. */
    base: number;
    /** Stay at the end while rows are added. */
    isAtEnd: boolean;
    /** The user has scrolled, and is at the end or not. */
    onScrolled: (isAtEnd: boolean) => void;
  };
  /** For tables in which one row can be chosen, also by keys. */
  choice?: {
    /** Its index; `null`: none. */
    chosen: number | null;
    /** The `id` of its element. */
    chosenId: string | undefined;
    onKeyDown: (event: KeyboardEvent) => void;
  };
}

/** See above. The parent gives it a height. */
export function VirtualTable(props: VirtualTableProps): JSX.Element {
  const { choice, count, growing, head, label, onNear, onShown, row, rowHeight } = props;
  const { base, isAtEnd } = growing ?? { base: 0, isAtEnd: false };
  const chosen = choice?.chosen ?? null;
  const scroller = useRef<HTMLDivElement>(null);
  /** `height`: of the part below the head. */
  const [{ height, top }, setView] = useState({ height: 0, top: 0 });
  const last = useRef({ base, top: 0 });

  const measure = () => {
    const { clientHeight, firstElementChild, scrollTop } = scroller.current!;
    last.current.top = scrollTop;
    setView({
      height: clientHeight - (firstElementChild as HTMLElement).offsetHeight,
      top: scrollTop,
    });
  };
  useLayoutEffect(() => {
    const observer = new ResizeObserver(measure);
    observer.observe(scroller.current!);
    return () => observer.disconnect();
  }, []);
  useLayoutEffect(() => {
    const element = scroller.current!;
    const shift = (last.current.base - base) * rowHeight;
    last.current.base = base;
    const wanted = isAtEnd ? element.scrollHeight : last.current.top + shift;
    if (Math.abs(element.scrollTop - wanted) >= 1) element.scrollTop = wanted;
    if (element.scrollTop !== last.current.top) measure();
  }, [base, count, height, isAtEnd]);
  useLayoutEffect(() => {
    if (chosen === null || height === 0) return;
    const element = scroller.current!;
    const start = chosen * rowHeight;
    if (start < element.scrollTop) element.scrollTop = start;
    else if (start + rowHeight > element.scrollTop + height) {
      element.scrollTop = start + rowHeight - height;
    }
    measure();
  }, [choice?.chosenId, height]);

  const from = Math.max(0, Math.floor(top / rowHeight) - SPARE_ROWS);
  const to = Math.min(count, Math.ceil((top + height) / rowHeight) + SPARE_ROWS);
  useEffect(() => onShown?.(from, to), [from, to]);
  useEffect(() => {
    if (height === 0 || onNear === undefined) return;
    if (top / rowHeight < NEAR_ROWS) onNear("top");
    if (count - (top + height) / rowHeight < NEAR_ROWS) onNear("bottom");
  });

  const onScroll = () => {
    const element = scroller.current;
    // The event comes with the next frame. The page may have been left by then.
    if (element === null) return;
    const isByUser = Math.abs(element.scrollTop - last.current.top) >= 1;
    measure();
    const left = element.scrollHeight - element.scrollTop - element.clientHeight;
    if (isByUser) growing?.onScrolled(left < rowHeight / 2);
  };
  const rows: JSX.Element[] = [];
  for (let index = from; index < to; index++) rows.push(row(index));
  return (
    <div
      class="virtual"
      ref={scroller}
      onScroll={onScroll}
      role={choice === undefined ? "table" : "grid"}
      aria-label={label}
      aria-rowcount={(props.total ?? count) + 1}
      {...(choice !== undefined && {
        tabIndex: 0,
        onKeyDown: choice.onKeyDown,
        "aria-activedescendant": choice.chosenId,
      })}
    >
      <div class="virtual-head" role="rowgroup">{head}</div>
      <div class="virtual-all" role="presentation" style={{ height: `${count * rowHeight}px` }}>
        <div
          class="virtual-rows"
          role="rowgroup"
          style={{ transform: `translateY(${from * rowHeight}px)` }}
        >
          {rows}
        </div>
      </div>
    </div>
  );
}
