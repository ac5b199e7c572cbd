/**
 * The plugin that `deno lint` runs. Its rules keep one step in each statement, and reject what
 * `deno fmt` makes of a line that is too long.
 *
 * @module
 */

/// <reference lib="deno.unstable" />

type Node = Deno.lint.Node;

const plainStatements: Readonly<Deno.lint.Plugin> = {
  name: "plain-statements",
  rules: {
    "one-declaration": { create: oneDeclaration },
    "no-void-value": { create: noVoidValue },
    "no-nested-assignment": { create: noNestedAssignment },
    "no-squeezed-block": { create: noSqueezedBlock },
    "no-split-placeholder": { create: noSplitPlaceholder },
  },
};
export default plainStatements;

function oneDeclaration(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    VariableDeclaration(node) {
      if (node.declarations.length === 1 || isLoopStep(node)) return;
      context.report({ node, message: "Declare one variable in each statement." });
    },
  };
}

/** `void` may only begin a statement, where it marks a promise that nothing awaits. */
function noVoidValue(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    UnaryExpression(node) {
      if (node.operator !== "void" || parentOf(node).type === "ExpressionStatement") return;
      context.report({ node, message: "Don't use `void` as a value: write a block." });
    },
  };
}

/** Allows `??=` for lazy initialization, and a callback that is only an assignment. */
function noNestedAssignment(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    AssignmentExpression(node) {
      const { type } = parentOf(node);
      const standsAlone = type === "ExpressionStatement" || type === "ArrowFunctionExpression";
      if (node.operator === "??=" || standsAlone || isLoopStep(node)) return;
      context.report({ node, message: "Give the assignment a statement of its own." });
    },
  };
}

/**
 * The formatter adds braces to a long or nested body, but no line breaks, as in `else {reject(` and
 * `if (x) { for (…) …; }`.
 */
function noSqueezedBlock(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    BlockStatement(node) {
      const [first] = node.body;
      if (first === undefined || hasLineBreak(context, [node.range[0], first.range[0]])) return;
      context.report({ node, message: "Start the block's first statement on a line of its own." });
    },
  };
}

/** The formatter can break a long template only within `${…}`, which tears its sentence apart. */
function noSplitPlaceholder(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  return {
    TemplateLiteral({ expressions, quasis }) {
      for (const [index, node] of expressions.entries()) {
        if (!hasLineBreak(context, [quasis[index]!.range[1], quasis[index + 1]!.range[0]])) {
          continue;
        }
        context.report({ node, message: "Give this expression a name before the string." });
      }
    },
  };
}

function hasLineBreak(
  { sourceCode }: Deno.lint.RuleContext,
  [start, end]: Deno.lint.Range,
): boolean {
  return sourceCode.text.slice(start, end).includes("\n");
}

/** Whether the node belongs to the initialization or the update of a `for` loop. */
function isLoopStep(node: Node): boolean {
  const parent = parentOf(node);
  if (parent.type === "SequenceExpression") return isLoopStep(parent);
  return parent.type === "ForStatement" && parent.test !== node;
}

function parentOf(node: Node): Node {
  return (node as { parent: Node }).parent;
}
