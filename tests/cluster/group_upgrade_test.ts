// A KIP-848 group and a share group consume through an upgrade, a rollback and another upgrade.
import assert from "node:assert/strict";
import { exportLastRelease, testWithLastRelease, WORKING_TREE } from "../compatibility/builds.ts";
import { installMembers, Member } from "../conformance/rolling/member.ts";
import { until, walrus } from "./mod.ts";
import { underLoad, withClusterOf } from "./upgrades.ts";

testWithLastRelease(
  "A KIP-848 group and a share group keep consuming through an upgrade and its rollback",
  async () => {
    const release = exportLastRelease();
    const commands = await installMembers();
    await withClusterOf(
      release,
      (running) =>
        underLoad({ ...running, clientRoot: release }, async ({ inputs, roll }) => {
          const { cluster: { addresses }, nodes } = running;
          // Share consumers also subscribe to this topic.
          const { code, error } = await walrus([
            "cli",
            "--addr",
            addresses,
            "topics",
            "create",
            "other",
          ]);
          assert.equal(code, 0, error);
          await using stack = new AsyncDisposableStack();
          const start = (client: "java" | "librdkafka", protocol: "consumer" | "share") => {
            const group = `${client}-${protocol}`;
            const command = [...commands[client], addresses, group, protocol, "eager", "", ""];
            return stack.adopt(new Member(group, command), (member) => member.kill());
          };
          const consumers = [start("java", "consumer"), start("librdkafka", "consumer")];
          const members = [...consumers, start("java", "share"), start("librdkafka", "share")];
          const untilProgress = () => Promise.all(members.map((each) => each.untilProgress()));
          await untilProgress();
          // A new share group starts at the end of the topic.
          const firstOffset = inputs.length;
          for (const root of [WORKING_TREE, release, WORKING_TREE]) {
            for (const node of nodes) {
              await roll(root, [node]);
              await untilProgress();
            }
          }
          const wanted = new Set(inputs.slice(firstOffset));
          for (const { name, processed } of members) {
            await until(
              `${name} processes all records`,
              () => wanted.isSubsetOf(new Set(processed)),
            );
          }
          for (const { losses, name, ownerships } of consumers) {
            assert.deepEqual([losses, ownerships.length], [[], 1], `${name} was disturbed`);
          }
          await Promise.all(members.map((member) => member.stop()));
        }),
    );
  },
);
