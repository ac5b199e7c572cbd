/**
 * The message browser of a topic.
 *
 * - `message_window.ts` holds the loaded messages, and `live_feed.ts` appends new ones.
 * - `toolbar.tsx` and `filters.tsx` select the messages. `message_list.tsx` and
 *   `message_details.tsx` render them.
 * - `decoding.ts` turns bytes into text, and `columns.ts` extracts fields.
 * - `download.ts` saves messages as files, and `commands.ts` builds shell commands.
 * - `view_query.ts` stores the selection in the URL.
 *
 * @module
 */

export * from "./messages_page.tsx";
export { literalOf, preview, shown } from "./decoding.ts";
export { linkToMessage } from "./view_query.ts";
