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
  const pattern = new RegExp(`<${name}(?:\\s[^>]*)?>(.*?)</${name}>`, "gs");
  return [...xml.matchAll(pattern)].map((match) => match[1]!);
}

/** The text of the first element with this name; empty if there is none. */
export function textIn(xml: string, name: string): string {
  return (elementsIn(xml, name)[0] ?? "").replaceAll(
    /&(?:#(\d+|x[\da-f]+)|(\w+));/gi,
    (all, code, word) => code ? String.fromCodePoint(Number(`0${code}`)) : ENTITIES[word] ?? all,
  );
}
