/**
 * The plugin that `deno lint` runs. Its rules keep one step in each statement.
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

/** Whether the node belongs to the initialization or the update of a `for` loop. */
function isLoopStep(node: Node): boolean {
  const parent = parentOf(node);
  if (parent.type === "SequenceExpression") return isLoopStep(parent);
  return parent.type === "ForStatement" && parent.test !== node;
}

function parentOf(node: Node): Node {
  return (node as { parent: Node }).parent;
}
