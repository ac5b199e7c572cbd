/**
 * Highlights search matches in messages. It uses the CSS Custom Highlight API, so components need
 * no extra markup.
 *
 * @module
 */

import { useEffect } from "preact/hooks";

/** Name of the highlight in the style sheet. */
const NAME = "found";

/**
 * Highlights `text` in the element that matches `selector`, after each render of the calling
 * component.
 */
export function useHighlight(selector: string, text: string): void {
  useEffect(() => {
    const highlights = globalThis.CSS?.highlights;
    // Older browsers don't support highlights.
    if (highlights === undefined) return;
    const container = document.querySelector(selector);
    if (text === "" || container === null) {
      highlights.delete(NAME);
      return;
    }
    highlights.set(NAME, new Highlight(...rangesOf(container, text.toLowerCase())));
  });
}

function rangesOf(container: Element, text: string): Range[] {
  const ranges: Range[] = [];
  const walker = document.createTreeWalker(container, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
    const content = node.nodeValue!.toLowerCase();
    for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + text.length)) {
      // Lowercasing changes the length of some characters.
      if (at + text.length > node.nodeValue!.length) break;
      const range = document.createRange();
      range.setStart(node, at);
      range.setEnd(node, at + text.length);
      ranges.push(range);
    }
  }
  return ranges;
}
