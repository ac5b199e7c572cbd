/**
 * Highlights search matches in messages. It uses the CSS Custom Highlight API, so components need
 * no extra markup.
 *
 * @module
 */

import { useEffect } from "preact/hooks";
import { foldCase } from "../../world/fold_case.ts";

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
    highlights.set(NAME, new Highlight(...rangesOf(container, foldCase(text))));
  });
}

function rangesOf(container: Element, text: string): Range[] {
  const ranges: Range[] = [];
  const walker = document.createTreeWalker(container, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
    for (const [start, end] of matchesIn(node.nodeValue!, text)) {
      const range = document.createRange();
      range.setStart(node, start);
      range.setEnd(node, end);
      ranges.push(range);
    }
  }
  return ranges;
}

/** Returns the ranges of `content` that contain the case-folded `pattern`. */
export function matchesIn(content: string, pattern: string): [start: number, end: number][] {
  if (!foldCase(content).includes(pattern)) return [];
  // Folding changes lengths (ß becomes ss), so record the source of each folded code unit.
  const sources: [start: number, end: number][] = [];
  let folded = "";
  for (const { index, segment } of new Intl.Segmenter().segment(content)) {
    folded += foldCase(segment);
    while (sources.length < folded.length) sources.push([index, index + segment.length]);
  }
  const matches: [number, number][] = [];
  for (let at = folded.indexOf(pattern); at >= 0; at = folded.indexOf(pattern, at)) {
    matches.push([sources[at]![0], sources[at + pattern.length - 1]![1]]);
    at += pattern.length;
  }
  return matches;
}
