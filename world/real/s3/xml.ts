/**
 * Reads the XML of AWS' answers. No element in them has another of its own name inside, so patterns are enough.
 *
 * @module
 */

const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  apos: "'",
  gt: ">",
  lt: "<",
  quot: '"',
};

/** What follows the name in a start tag. One pattern for a whole element would take quadratic time without end tags. */
const TAG_END = /(?:\s[^<>]*)?>/y;

/** What is inside each element with this name, as XML. */
export function elementsIn(xml: string, name: string): string[] {
  const elements: string[] = [];
  for (let start = contentAt(xml, name, 0); start >= 0;) {
    const end = xml.indexOf(`</${name}>`, start);
    if (end < 0) break;
    elements.push(xml.slice(start, end));
    start = contentAt(xml, name, end);
  }
  return elements;
}

/** Where the content of the next element with this name begins; −1: there is none. A sweep calls this millions of times. */
function contentAt(xml: string, name: string, from: number): number {
  for (let at = xml.indexOf(name, from + 1); at >= 0; at = xml.indexOf(name, at + 1)) {
    if (xml[at - 1] !== "<") continue;
    TAG_END.lastIndex = at + name.length;
    if (TAG_END.test(xml)) return TAG_END.lastIndex;
  }
  return -1;
}

/** The text of the first element with this name; empty if there is none. */
export function textIn(xml: string, name: string): string {
  const start = contentAt(xml, name, 0), end = start < 0 ? -1 : xml.indexOf(`</${name}>`, start);
  const text = end < 0 ? "" : xml.slice(start, end);
  if (!text.includes("&")) return text;
  return text.replaceAll(
    /&(?:#(\d+|x[\da-f]+)|(\w+));/gi,
    (all, code, word) => {
      if (code === undefined) return Object.hasOwn(ENTITIES, word) ? ENTITIES[word]! : all;
      const codePoint = Number(`0${code}`);
      return codePoint <= 0x10ffff ? String.fromCodePoint(codePoint) : all;
    },
  );
}

/** A text as the content of an element. A parser would change a literal line break. */
export function escapeXml(text: string): string {
  return text.replaceAll(/[&<>"'\r\n]/g, (character) => `&#${character.charCodeAt(0)};`);
}
