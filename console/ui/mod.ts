/**
 * Shared UI components: lists, dialogs, form controls, icons, notices, routing and formatting. They
 * depend on no page.
 *
 * @module
 */

export * from "./chart.tsx";
export * from "./controls.tsx";
export * from "./dialog.tsx";
export * from "./format.ts";
export * from "./hooks.ts";
export * from "./icons.tsx";
export * from "./item_page.tsx";
export * from "./list_view.tsx";
export * from "./notices.tsx";
export * from "./route.ts";
export * from "./position.tsx";
export * from "./setting_rows.tsx";
export * from "./table.tsx";
export * from "./virtual_table.tsx";
