/**
 * The next build: edits that turn the working tree into a release with a newer format. It lets
 * tests run the working tree as the _older_ side of an upgrade, which can't be fixed once it is
 * released.
 *
 * Its feature is a cluster label. `PUT /v1/cluster/label` commits a new command, and snapshots
 * store the label. `tests/sim/planted/edits_test.ts` fails if an edit no longer applies.
 *
 * @module
 */

import { METADATA_FORMAT } from "../../server/common/metadata_version.ts";
import type { Edit } from "../helpers/source_copy.ts";

/** The newest metadata version of the next build. */
export const NEXT_FORMAT: number = METADATA_FORMAT + 1;
/** A topic setting that only the next build has. */
export const NEXT_SETTING = "next.build.enable";

/** The calls that the next build adds to the broker. */
export interface NextBroker {
  labelCluster(label: string): Promise<void>;
  /**
   * Reads the label of a node, with a new RPC method if it is another one.
   * `GET /v1/nodes/{id}/label` calls it.
   */
  labelAt(node: number): Promise<string>;
}

const METADATA = "server/metadata/metadata.ts";
const SNAPSHOT = "server/metadata/snapshot.ts";
const STATE = "server/metadata/state.ts";

function insert(file: string, { before, text }: { before: string; text: string }): Edit {
  return { file, from: before, to: `${text}\n${before}` };
}

const NEW_FORMAT: readonly Edit[] = [
  { file: "server/common/metadata_version.ts", from: "FORMAT = ", to: "FORMAT = 1 + " },
  { file: "cli/common/version.ts", from: "config.version;", to: 'config.version + "-next";' },
  insert("server/metadata/command.ts", {
    before: "};\n\n/** The command type",
    text: "labelCluster: struct({ label: string }),",
  }),
  // The working tree's version may have no command of its own.
  insert("server/metadata/command.ts", {
    before: "export function formatOfCommand(",
    text:
      `while (LAST_KINDS.length <= ${METADATA_FORMAT} - METADATA_FORMAT_MIN) LAST_KINDS.push(KINDS.at(-2));`,
  }),
  insert(STATE, { before: "  expectedNodes = 0;", text: 'label = "";' }),
  insert(STATE, {
    before: 'case "expectNodes":',
    text: 'case "labelCluster": this.label = command.label; return null;',
  }),
  insert(SNAPSHOT, {
    before: "USERS.write(writer, state.users);",
    text: `if (state.format >= ${NEXT_FORMAT}) writer.string(state.label);`,
  }),
  insert(SNAPSHOT, {
    before: "Object.assign(state.users, USERS.read(reader));",
    text: `if (state.format >= ${NEXT_FORMAT}) state.label = reader.string();`,
  }),
];

const NEW_API: readonly Edit[] = [
  insert("server/broker/node_calls.ts", {
    before: "  finalizeUpgrade(): ",
    text:
      `labelCluster(label) { return this.#deps.metadata.propose({ kind: "labelCluster", label }); }
      labelAt(node) { return this.#deps.metadata.labelAt(node); }`,
  }),
  insert("server/broker/node_calls.ts", {
    before: "  finalizeUpgrade: {",
    text: `labelCluster: ADMINISTERS, labelAt: { needs: onCluster("describe") },`,
  }),
  insert("server/protocols/http/routes/nodes.ts", {
    before: 'route("GET /v1/node", {',
    text: `route("PUT /v1/cluster/label", {
        id: "setLabel", summary: "Set the label", json: z.object({ label: z.string() }), response: noContent("Done"),
      }, ({ broker, json }) => broker.labelCluster(json.label)),
      route("GET /v1/nodes/{id}/label", {
        id: "getLabel", summary: "Get the label", params: NodePath, response: jsonOf(z.object({ label: z.string() }), "The label"),
      }, async ({ broker, params }) => ({ label: await broker.labelAt(params.id) })),`,
  }),
];

/** Additions that need no new metadata version, because older nodes must tolerate them. */
const COMPATIBLE_ADDITIONS: readonly Edit[] = [
  // RPC methods: a call, and one-way messages on both kinds of connection.
  insert(METADATA, {
    before: "  propose: rpc<",
    text: "label: rpc(), hint: oneWay(), controlHint: oneWay({ isControl: true }),",
  }),
  insert(METADATA, {
    before: "    propose: (command) =>",
    text: "label: () => metadata.labelAt(raft.status.id), hint() {}, controlHint() {},",
  }),
  insert(METADATA, {
    before: "  async #propose(",
    text: `async labelAt(node) {
      if (node !== this.#raft.status.id) return await METADATA_RPC.label.call(this.#peers, node);
      await this.refresh();
      return this.state.label;
    }`,
  }),
  insert(METADATA, {
    before: "const response = await this.#forward(",
    text: `METADATA_RPC.hint.send(this.#peers, leader, 1);
      METADATA_RPC.controlHint.send(this.#peers, leader, 1);`,
  }),
  // Fields: in each JSON request and response, in the handshake, and in node.json.
  {
    file: "server/rpc/codecs.ts",
    from: "JSON.stringify(value))",
    to: "JSON.stringify(value?.constructor === Object ? { ...value, addedField: 1 } : value))",
  },
  {
    file: "server/rpc/handshake.ts",
    from: "{ ...self, ...opening });",
    to: '{ ...self, ...opening }); writer.string("added field");',
  },
  insert("server/cluster/membership/identity.ts", {
    before: "const text = JSON.stringify({ ...identity,",
    text: "identity.addedField = 1;",
  }),
  // Settings: of a topic, and in the node's registration.
  insert("server/metadata/topic_settings.ts", {
    before: "  preallocate: ",
    text: `added: ignored("${NEXT_SETTING}", BOOLEAN, false),`,
  }),
  insert("server/node/node.ts", {
    before: "...config.clusterSettings,",
    text: '"added.setting": "1",',
  }),
];

/** All differences between the working tree and the next build. */
export const NEXT_BUILD_EDITS: readonly Edit[] = [
  ...NEW_FORMAT,
  ...NEW_API,
  ...COMPATIBLE_ADDITIONS,
];
