/**
 * Renders the stable exports of an entry point from their declarations and docstrings.
 *
 * @module
 */

import ts from "../tools/typescript.ts";
import { blocks, code } from "../../tools/reference/markdown.ts";
import { exportsOf } from "../helpers/exports.ts";

const HIDDEN = /@(experimental|internal)\b/;

/** Returns the Markdown. The export `main` comes first, and errors last. */
export async function apiReference(path: string, main: string): Promise<string> {
  const rankOf = (name: string) =>
    `${name === main ? 0 : name.endsWith("Error") ? 2 : 1}${name.toLowerCase()}`;
  const all = (await exportsOf(path)).sort((a, b) => rankOf(a.name) < rankOf(b.name) ? -1 : 1);
  return blocks(...all.map(({ location, name }) => {
    const text = Deno.readTextFileSync(new URL(location!.filename));
    const { statements } = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
    const node = statements.find((each) => nameOf(each) === name)!;
    return isHidden(node) ? "" : blocks(`## ${name}`, declarationText(node), membersText(node));
  }));
}

function membersText(node: ts.Node): string {
  if (!ts.isClassDeclaration(node) && !ts.isInterfaceDeclaration(node)) return "";
  const members = [...node.members].filter((each) =>
    !isHidden(each) && (docOf(each) !== "" || ts.isInterfaceDeclaration(node))
  );
  const isMethod = (each: ts.Node) => ts.isMethodDeclaration(each) || ts.isMethodSignature(each);
  return blocks(
    members.filter((each) => !isMethod(each)).map((each) =>
      `- ${[code(oneLine(signatureOf(each))), oneLine(proseOf(each))].filter(Boolean).join(": ")}`
    ).join("\n"),
    ...members.filter(isMethod).map((each) =>
      blocks(`### ${nameOf(node)}.${nameOf(each)}`, declarationText(each))
    ),
  );
}

function declarationText(node: ts.Node): string {
  return blocks(`\`\`\`text\n${signatureOf(node)}\n\`\`\``, proseOf(node));
}

/** Returns the declaration without its body. */
function signatureOf(node: ts.Node): string {
  const { body, members } = node as { body?: ts.Node; members?: ts.NodeArray<ts.Node> };
  const text = node.getSourceFile().text.slice(node.getStart(), (body ?? members)?.pos ?? node.end);
  return text.replace(/^export |\basync \*?|\s*[{;]$/g, "").replaceAll(
    "\n  ",
    ts.isSourceFile(node.parent) ? "\n  " : "\n",
  );
}

/** Examples are omitted, because they import test helpers. */
function proseOf(node: ts.Node): string {
  const [text, ...tags] = docOf(node).replace(/{@link ([^}]+)}/g, "`$1`").split(
    /(?:^|\s)@(?=param|returns|throws|example)/,
  );
  const items = tags.filter((tag) => !tag.startsWith("example")).map((tag) =>
    oneLine(tag).replace(/^param (\S+)/, "`$1`:").replace(/^returns/, "Returns:").replace(
      /^throws(?: {(.+?)})?/,
      (_, type) => type ? `Throws ${code(type)}` : "Throws",
    )
  );
  return blocks(text!.trim(), items.map((item) => `- ${item}`).join("\n"));
}

function docOf(node: ts.Node): string {
  const comment = ts.getJSDocCommentsAndTags(node).findLast(ts.isJSDoc)?.getText() ?? "";
  return comment.replace(/^\/\*\*|\*\/$/g, "").replace(/^ *\* ?/gm, "").trim();
}

function nameOf(node: ts.Node): string | undefined {
  const named = ts.isVariableStatement(node) ? node.declarationList.declarations[0] : node;
  return (named as ts.NamedDeclaration).name?.getText();
}

function isHidden(node: ts.Node): boolean {
  return HIDDEN.test(docOf(node)) || node.getText().startsWith("private") ||
    nameOf(node)?.[0] === "#";
}

function oneLine(text: string): string {
  return text.replace(/\s+/g, " ").trim();
}
