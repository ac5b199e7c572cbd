/**
 * A virtualized table, which renders only the visible rows.
 *
 * @module
 */

import "./virtual_table.css";
import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

/** Number of extra rows rendered above and below the viewport. */
const OVERSCAN_ROWS = 10;
/** `onNear` is called when the viewport is within this many rows of an edge. */
const NEAR_ROWS = 40;

/** Props of {@link VirtualTable}. */
export interface VirtualTableProps {
  label: string;
  /** The sticky header row. */
  head: JSX.Element;
  /** Number of loaded rows. */
  count: number;
  /** Total number of rows, if more can be loaded. */
  total?: number;
  /** Height of each row in pixels. */
  rowHeight: number;
  row: (index: number) => JSX.Element;
  /** Called with the range of rendered rows. */
  onShown?: (from: number, to: number) => void;
  /** Called after each render while the viewport is near an edge. */
  onNear?: (edge: "top" | "bottom") => void;
  /** For tables that grow at both ends. */
  growing?: {
    /**
     * Decreases by one for each prepended row. The table scrolls to keep the visible rows in place.
     */
    base: number;
    /** Whether to stay scrolled to the end while rows are added. */
    isAtEnd: boolean;
    /** Called when the user scrolls. */
    onScrolled: (isAtEnd: boolean) => void;
  };
  /** For tables with a row that can be selected by mouse or keyboard. */
  choice?: {
    /** Index of the selected row, or `null`. */
    selected: number | null;
    /** Element `id` of the selected row. */
    selectedId: string | undefined;
    onKeyDown: (event: KeyboardEvent) => void;
  };
}

/** Renders the rows in the viewport. The parent must set its height. */
export function VirtualTable(props: VirtualTableProps): JSX.Element {
  const { choice, count, growing, head, label, onNear, onShown, row, rowHeight } = props;
  const { base, isAtEnd } = growing ?? { base: 0, isAtEnd: false };
  const selected = choice?.selected ?? null;
  const scroller = useRef<HTMLDivElement>(null);
  /** `height` excludes the header. */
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
    const targetTop = isAtEnd ? element.scrollHeight : last.current.top + shift;
    if (Math.abs(element.scrollTop - targetTop) >= 1) element.scrollTop = targetTop;
    if (element.scrollTop !== last.current.top) measure();
  }, [base, count, height, isAtEnd]);
  useLayoutEffect(() => {
    if (selected === null || height === 0) return;
    const element = scroller.current!;
    const start = selected * rowHeight;
    if (start < element.scrollTop) element.scrollTop = start;
    else if (start + rowHeight > element.scrollTop + height) {
      element.scrollTop = start + rowHeight - height;
    }
    measure();
  }, [choice?.selectedId, height]);

  const from = Math.max(0, Math.floor(top / rowHeight) - OVERSCAN_ROWS);
  const to = Math.min(count, Math.ceil((top + height) / rowHeight) + OVERSCAN_ROWS);
  useEffect(() => onShown?.(from, to), [from, to]);
  useEffect(() => {
    if (height === 0 || onNear === undefined) return;
    if (top / rowHeight < NEAR_ROWS) onNear("top");
    if (count - (top + height) / rowHeight < NEAR_ROWS) onNear("bottom");
  });

  const onScroll = () => {
    const element = scroller.current;
    // Scroll events fire in the next frame, so the table may already be unmounted.
    if (element === null) return;
    const isUserScroll = Math.abs(element.scrollTop - last.current.top) >= 1;
    measure();
    const distanceToEnd = element.scrollHeight - element.scrollTop - element.clientHeight;
    if (isUserScroll) growing?.onScrolled(distanceToEnd < rowHeight / 2);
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
        "aria-activedescendant": choice.selectedId,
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
