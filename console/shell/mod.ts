/**
 * The application shell: navigation, cluster health and the login page.
 *
 * @module
 */

export * from "./login_page.tsx";
export * from "./shell.tsx";
