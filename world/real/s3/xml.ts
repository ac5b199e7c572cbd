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

/** What is inside each element with this name, as XML. */
export function elementsIn(xml: string, name: string): string[] {
  // One pattern for a whole element would take quadratic time if end tags are missing.
  const startTag = new RegExp(`<${name}(?:\\s[^<>]*)?>`, "g"), elements: string[] = [];
  while (startTag.test(xml)) {
    const end = xml.indexOf(`</${name}>`, startTag.lastIndex);
    if (end < 0) break;
    elements.push(xml.slice(startTag.lastIndex, end));
    startTag.lastIndex = end;
  }
  return elements;
}

/** The text of the first element with this name; empty if there is none. */
export function textIn(xml: string, name: string): string {
  return (elementsIn(xml, name)[0] ?? "").replaceAll(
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
