/**
 * A plugin of `deno lint`. Its rule keeps the product from inserting a value into a suggested
 * command by hand (`world/suggested_command.ts`).
 *
 * @module
 */

/// <reference lib="deno.unstable" />

type Node = Deno.lint.Node;

const PRODUCT_FILE = /(^|\/)(cli|client|console|server|storage)\/(?!.*_test\.tsx?$)/;
/** Stands for an inserted value in the text of a string. */
const VALUE = "\0";
/** Stands for an inserted `prefix`, which is how the CLI calls itself, or nothing in its shell. */
const PROGRAM = "walrus cli ";
/** A command, and a value before the next punctuation mark or word that continues the sentence. */
const VALUE_IN_COMMAND = new RegExp(
  `\\bwalrus (cli|serve|restore|dump|verify)\\b((?! (and|or|in|on|with|for|to|is|shows) )[\\w <>'=/-])*${VALUE}`,
);

const suggestedCommands: Readonly<Deno.lint.Plugin> = {
  name: "suggested-commands",
  rules: { "no-name-in-command": { create: noNameInCommand } },
};
export default suggestedCommands;

function noNameInCommand(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  if (!PRODUCT_FILE.test(context.filename) || context.filename.includes("/tests/")) return {};
  const check = (node: Node) => {
    const { parent } = node as { parent: Node };
    if (isConcatenation(parent) || isCommandOfCall(node, parent)) return;
    if (!VALUE_IN_COMMAND.test(textOf(node))) return;
    context.report({ node, message: "Build this command with suggestCommand()." });
  };
  return { TemplateLiteral: check, BinaryExpression: check };
}

/** Whether the node is the first argument of `suggestCommand()`, which may select a subcommand. */
function isCommandOfCall(node: Node, parent: Node): boolean {
  return parent.type === "CallExpression" && parent.arguments[0] === node &&
    parent.callee.type === "Identifier" && parent.callee.name === "suggestCommand";
}

function isConcatenation(node: Node): node is Deno.lint.BinaryExpression {
  return node.type === "BinaryExpression" && node.operator === "+";
}

function textOf(node: Node): string {
  if (isConcatenation(node)) return textOf(node.left) + textOf(node.right);
  if (node.type === "Literal") return `${node.value}`;
  if (node.type === "TemplateLiteral") {
    const values = node.expressions.map(textOf);
    return node.quasis.map(({ cooked }, index) => cooked + (values[index] ?? "")).join("");
  }
  const isPrefix = node.type === "MemberExpression" && node.object.type === "Identifier" &&
    node.object.name === "deps" && node.property.type === "Identifier" &&
    node.property.name === "prefix";
  return isPrefix ? PROGRAM : VALUE;
}
