/**
 * Shows a runbook, or another page of the operator's documentation.
 *
 * @module
 */

import type { JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { usePolled } from "../api/mod.ts";
import { Empty, Failure, linkTo, Loading, useRoute } from "../ui/mod.ts";

/** The pages change only with an upgrade. */
const REFRESH_MS = 3_600_000;

/** Returns the route of a page, such as `security.md#change-the-cluster-password`. */
export function docsLink(page: string): string {
  const [path, section] = page.split("#");
  return linkTo(["docs", ...path!.split("/")], { section });
}

/** Shows the page that the route names. Its HTML comes from the build, and never from a client. */
export function DocsPage(): JSX.Element {
  const { path: [, ...segments], query } = useRoute();
  const path = segments.join("/");
  const { error, refresh, value } = usePolled<Record<string, string>>("docs.json", REFRESH_MS);
  const html = value !== null && Object.hasOwn(value, path) ? value[path]! : null;
  const article = useRef<HTMLElement>(null);
  const section = query.get("section");
  useLayoutEffect(() => {
    if (html === null) return;
    article.current!.innerHTML = html;
    article.current!.scrollTop = 0;
    // The link that had the focus is gone.
    const heading = section === null ? null : document.getElementById(section);
    heading?.setAttribute("tabindex", "-1");
    (heading ?? article.current!).focus();
    heading?.scrollIntoView();
  }, [html, section]);
  if (html !== null) return <article ref={article} class="scroll docs" tabIndex={0} />;
  if (value !== null) return <Empty title="Page not found" />;
  return error === null ? <Loading what={path} /> : <Failure error={error} onRetry={refresh} />;
}
