/**
 * Lists the stable names of this build. `docs/reference/compatibility.md` states the promise.
 *
 * @module
 */

import { allSettings } from "../../cli/serve/all_settings.ts";
import { pathOf, withSubcommands } from "../../cli/common/mod.ts";
import config from "../../deno.json" with { type: "json" };
import { EXIT_STATUS, helpOf, programForDocuments } from "../../packaging/man_page.ts";
import { ERRORS } from "../../server/common/errors.ts";
import { httpCodeOf, STATUSES } from "../../server/protocols/http/common/problems.ts";
import { APIS } from "../../server/protocols/kafka/frames.ts";
import { openApiDocument, type Schema } from "../../tools/reference/http_api.ts";
import { allMetrics } from "../helpers/all_metrics.ts";
import { exportsOf, isExperimental, membersOf } from "../helpers/exports.ts";
import { ROOT } from "./releases.ts";

const UNSTABLE_COMMANDS = /^walrus bench\b/;
const UNSTABLE_VARIABLES = ["WALRUS_SHIM", "WALRUS_TRACE"];

/** Returns the sorted names. Each starts with its kind, as in `flag walrus serve --zone`. */
export async function publicNames(): Promise<string[]> {
  const sources = [
    commandNames(),
    settingNames(),
    httpNames(),
    protocolNames(),
    monitoringNames(),
    exportNames(),
  ];
  const names = await Promise.all(sources.map((source) => Array.fromAsync(source)));
  return [...new Set(names.flat())].sort();
}

async function* commandNames(): AsyncGenerator<string> {
  for (const [status] of EXIT_STATUS) yield `exit ${status}`;
  for (const command of withSubcommands(await programForDocuments())) {
    const path = pathOf(command);
    if (UNSTABLE_COMMANDS.test(path)) continue;
    for (const name of [command.name(), ...command.aliases()]) {
      yield `command ${path.replace(/\S+$/, name)}`;
    }
    for (const { argChoices = [], long, short } of command.options) {
      for (const flag of [long, short]) if (flag) yield `flag ${path} ${flag}`;
      for (const choice of argChoices) yield `flag ${path} ${long}=${choice}`;
    }
    for (const [name] of helpOf(command).matchAll(/\bWALRUS_\w+/g)) {
      if (!UNSTABLE_VARIABLES.includes(name)) yield `variable ${name}`;
    }
  }
}

function* settingNames(): Generator<string> {
  for (const { name, scope, variable } of allSettings()) {
    if (scope !== "process") yield `setting ${scope} ${name}`;
    if (variable) yield `variable ${variable}`;
  }
}

function* httpNames(): Generator<string> {
  const { components, paths } = openApiDocument();
  // Fields are named by their path, because the names of schemas are not sent.
  function* fieldsOf(schema: Schema | boolean | undefined, path: string): Generator<string> {
    if (typeof schema !== "object") return;
    const { $ref, allOf = [], anyOf = [], oneOf = [], properties = {}, type = [] } = schema;
    if ([schema, ...allOf].some((each) => each["x-unstable"])) return;
    if ($ref) yield* fieldsOf(components.schemas[$ref.split("/").at(-1)!], path);
    else yield path;
    for (const each of [type].flat()) yield `${path}: ${each}`;
    for (const value of schema.enum ?? []) yield `${path}=${value}`;
    for (const each of [...allOf, ...anyOf, ...oneOf]) yield* fieldsOf(each, path);
    for (const [name, field] of Object.entries(properties)) {
      yield* fieldsOf(field, `${path}.${name}`);
    }
    yield* fieldsOf(schema.items, `${path}[]`);
    yield* fieldsOf(schema.additionalProperties, `${path}.*`);
  }
  for (const [path, methods] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(methods)) {
      if (operation["x-unstable"]) continue;
      const route = `http ${method.toUpperCase()} ${path}`;
      for (const each of operation.parameters ?? []) {
        yield* fieldsOf(each.schema, `${route} ${each.in} ${each.name}`);
      }
      for (
        const [part, body] of Object.entries({
          request: operation.requestBody,
          ...operation.responses,
        })
      ) {
        if (body) yield `${route} ${part}`;
        for (const [type, { schema }] of Object.entries(body?.content ?? {})) {
          yield* fieldsOf(schema, `${route} ${part} ${type} body`);
        }
      }
    }
  }
}

function* protocolNames(): Generator<string> {
  for (const { code, words } of ERRORS) {
    if (httpCodeOf(code) === code) yield `error ${code} status ${STATUSES[code]}`;
    if (words) yield `error ${code} prefix ${words}`;
  }
  for (const [name, { versions: [oldest, newest] }] of Object.entries(APIS)) {
    for (let version = oldest; version <= newest; version++) yield `kafka ${name} v${version}`;
  }
}

async function* monitoringNames(): AsyncGenerator<string> {
  for (const { isUnstable, labels, name, type } of (await allMetrics()).metrics) {
    if (!isUnstable) {
      yield* [
        `metric ${name}: ${type}`,
        ...labels.map((label) => `metric ${name}{${label}}`),
      ];
    }
  }
  const rules = await Deno.readTextFile(new URL("packaging/files/alerts.yaml", ROOT));
  for (const [, name] of rules.matchAll(/- alert: (\w+)/g)) yield `alert ${name}`;
}

async function* exportNames(): AsyncGenerator<string> {
  for (const [entry, path] of Object.entries(config.exports)) {
    for (const parent of await exportsOf(path)) {
      if (isExperimental(parent)) continue;
      for (const each of [parent, ...membersOf(parent)]) {
        const isInternal = each.accessibility === "private" ||
          each.jsDoc?.tags?.some(({ kind }) => kind === "internal");
        if (!isInternal && !isExperimental(each)) yield `export ${entry} ${each.name}`;
      }
    }
  }
}
