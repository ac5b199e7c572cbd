/**
 * Renders the operator's documentation at build time. Problems link to their runbooks, which must
 * be readable without internet access, and must match the node's version.
 *
 * @module
 */

import { readdirSync } from "node:fs";
import { posix } from "node:path";
import { Marked } from "marked";

/** Returns the HTML of each Markdown file below `directory`, by its relative path. */
export function renderDocs(directory: string): Record<string, string> {
  const paths = readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".md")).sort();
  return Object.fromEntries(paths.map((path) => {
    const markdown = Deno.readTextFileSync(`${directory}/${path}`);
    // Keyboard users must be able to scroll wide blocks.
    const html = rendererOf(path, paths).parse(markdown, { async: false });
    return [path, html.replace(/<(pre|table)>/g, '<$1 tabindex="0">')];
  }));
}

/**
 * Links to `paths` become console routes. Other documents are named by their path in the release.
 */
function rendererOf(path: string, paths: readonly string[]): Marked {
  return new Marked({
    renderer: {
      heading({ depth, text, tokens }) {
        const id = text.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-");
        return `<h${depth} id="${id}">${this.parser.parseInline(tokens)}</h${depth}>`;
      },
      image: ({ text }) => text,
      link({ href, tokens }) {
        if (URL.canParse(href)) return false;
        const [file, section] = href.split("#");
        const text = this.parser.parseInline(tokens);
        const target = file ? posix.join(posix.dirname(path), file) : path;
        return paths.includes(target)
          ? `<a href="#/docs/${target}${section ? `?section=${section}` : ""}">${text}</a>`
          : `${text} (<code>${posix.join("docs/operating", target)}</code>)`;
      },
    },
  });
}
