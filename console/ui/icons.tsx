/**
 * Line icons on a 20×20 grid.
 *
 * @module
 */

import type { JSX } from "preact";

const PATHS = {
  topics: "M3.5 5h13M3.5 10h13M3.5 15h8",
  groups: "M7 9.5a2.75 2.75 0 1 0 0-5.5 2.75 2.75 0 0 0 0 5.5ZM2 16c0-2.5 2.2-4 5-4s5 1.5 5 4" +
    "M13 9.2a2.4 2.4 0 1 0-.9-4.6M14.2 12c2.2.2 3.8 1.6 3.8 4",
  queues: "M3.5 6v8M7.5 6v8M11 10h6M14 7l3 3-3 3",
  transactions: "M3.5 7h12M12.5 4l3 3-3 3M16.5 13h-12M7.5 10l-3 3 3 3",
  clients: "M7.5 3v3.5M12.5 3v3.5M5.5 6.5h9V9a4.5 4.5 0 0 1-9 0zM10 13.5V17",
  cluster: "M4 3.5h12v5H4zM4 11.5h12v5H4zM7 6h.01M7 14h.01",
  users: "M10 9.5a3 3 0 1 0 0-6 3 3 0 0 0 0 6ZM4 16.5c0-2.8 2.7-4.5 6-4.5s6 1.7 6 4.5",
  search: "M9 14.5a5.5 5.5 0 1 0 0-11 5.5 5.5 0 0 0 0 11ZM13 13l4 4",
  close: "M5 5l10 10M15 5 5 15",
  plus: "M10 4v12M4 10h12",
  play: "M6.5 4.5v11l9-5.5z",
  pause: "M7 4.5v11M13 4.5v11",
  down: "M5 7.5l5 5 5-5",
  copy: "M7 7h9.5v9.5H7zM13 7V3.5H3.5V13H7",
  download: "M10 3.5v9M6 9l4 4 4-4M4 16.5h12",
  link: "M8 12l4-4M9 5.5l1-1a3.9 3.9 0 0 1 5.5 5.5l-1 1M11 14.5l-1 1A3.9 3.9 0 0 1 4.5 10l1-1",
  columns: "M3 4h14v12H3zM7.7 4v12M12.3 4v12",
  send: "M3.5 10h12M11 5l5 5-5 5",
  warning: "M10 3 2.5 16.5h15zM10 8v4M10 14.2h.01",
  check: "M4 10.5l4 4 8-9",
  logout: "M12 3.5H4v13h8M8.5 10H17M14 7l3 3-3 3",
} as const;

/** The name of an icon. */
export type IconName = keyof typeof PATHS;

/**
 * A decorative icon, hidden from screen readers. Adjacent text or the button's label must convey
 * its meaning.
 */
export function Icon({ name }: { name: IconName }): JSX.Element {
  return (
    <svg class="icon" viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
