/**
 * A minimal XML reader for S3 responses. They never nest elements of the same name, so pattern
 * matching suffices.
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

/**
 * Matches the rest of a start tag. A pattern for a complete element would be quadratic if end tags
 * are missing.
 */
const TAG_END = /(?:\s[^<>]*)?>/y;

/** Returns the inner XML of each element with this name. */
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

/**
 * Returns the content position of the next element with this name, or −1. Large listings make this
 * a hot path.
 */
function contentAt(xml: string, name: string, from: number): number {
  for (let at = xml.indexOf(name, from + 1); at >= 0; at = xml.indexOf(name, at + 1)) {
    if (xml[at - 1] !== "<") continue;
    TAG_END.lastIndex = at + name.length;
    if (TAG_END.test(xml)) return TAG_END.lastIndex;
  }
  return -1;
}

/** Returns the text of the first element with this name, or "" if there is none. */
export function textIn(xml: string, name: string): string {
  const start = contentAt(xml, name, 0);
  const end = start < 0 ? -1 : xml.indexOf(`</${name}>`, start);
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

/** Escapes element content, including line breaks, which a parser would otherwise normalize. */
export function escapeXml(text: string): string {
  return text.replaceAll(/[&<>"'\r\n]/g, (character) => `&#${character.charCodeAt(0)};`);
}
