/**
 * What the console's pages are made of: lists, dialogs, fields, icons, notices, addresses, and how numbers read. Knows no
 * page.
 *
 * @module
 */

export * from "./chart.tsx";
export * from "./controls.tsx";
export * from "./dialog.tsx";
export * from "./format.ts";
export * from "./icons.tsx";
export * from "./item_page.tsx";
export * from "./list_view.tsx";
export * from "./notices.tsx";
export * from "./route.ts";
export * from "./position.tsx";
export * from "./table.tsx";
export * from "./virtual_table.tsx";
