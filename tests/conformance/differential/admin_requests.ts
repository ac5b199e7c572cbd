/**
 * Generates requests for topics, settings and ACLs.
 *
 * @module
 */

import fc from "fast-check";
import { NO_TOPIC_ID } from "../../../server/protocols/kafka/apis/names.ts";
import { createTopic, timeoutMs, TOPIC } from "./log_requests.ts";
import {
  anyOf,
  type Area,
  mostly,
  named,
  Placeholder,
  request,
  returned,
  some,
  weighted,
} from "./steps.ts";

const NAME = mostly(anyOf(named("a"), named("b")), "", ".", named("no good"), "x".repeat(250));
const TOPIC_ID = mostly(
  returned("topicId a", { or: NO_TOPIC_ID }),
  NO_TOPIC_ID,
  "12345678-1234-1234-1234-123456789012",
);
const validateOnly = mostly(false, true);

/** Valid values of the settings that tools manage. */
const VALUES: Readonly<Record<string, readonly string[]>> = {
  "cleanup.policy": ["delete", "compact", "compact,delete", "delete,compact", "delete, compact"],
  "retention.ms": ["86400000", "9223372036854775807", " 86400000"],
  "retention.bytes": ["1000000000"],
  "segment.bytes": ["1048576", "2147483647"],
  "segment.ms": ["3600000"],
  "delete.retention.ms": ["1000"],
  "min.cleanable.dirty.ratio": ["0.01", "1", "1.0", "0.50"],
  "min.compaction.lag.ms": ["1000"],
  "min.insync.replicas": ["1", "2"],
  "max.message.bytes": ["1048588"],
  "compression.type": ["producer", "lz4"],
  "message.timestamp.type": ["CreateTime", "LogAppendTime"],
  "unclean.leader.election.enable": ["false", "FALSE"],
};
const SETTING = mostly(
  anyOf(...[...Object.keys(VALUES), "cleanup.policy", "cleanup.policy"].map((name) => (
    { name, value: mostly(anyOf(...VALUES[name]!), "0", "-1", "", "nonsense", null) }
  ))),
  { name: "no.such.setting", value: "1" },
);

/** Creates, extends, describes and deletes topics. */
export const TOPICS: Area = {
  setUp: createTopic("a"),
  steps: anyOf(
    request("Metadata", {
      topics: mostly([{ name: NAME }], [{ name: NAME }, { name: NAME }]),
      allowAutoTopicCreation: false,
    }),
    request("Metadata", { topics: some({ name: null, topicId: TOPIC_ID }) }, { version: "newest" }),
    request("DescribeTopicPartitions", {
      topics: anyOf([{ name: NAME }], [{ name: NAME }, { name: NAME }]),
      responsePartitionLimit: mostly(2000, 0, 1, -1),
    }),
    request("CreateTopics", {
      topics: some({
        name: NAME,
        numPartitions: mostly(anyOf(1, 2, -1), 0, -2),
        replicationFactor: mostly(-1, 0, -2, 9),
        configs: anyOf([], some(SETTING)),
      }),
      timeoutMs,
      validateOnly,
    }),
    request("CreatePartitions", {
      topics: some({
        name: NAME,
        count: fc.integer({ min: -1, max: 4 }),
        assignments: mostly(null, []),
      }),
      timeoutMs,
      validateOnly,
    }),
    request("DeleteTopics", {
      topicNames: some(NAME),
      topics: some(
        mostly(anyOf({ name: NAME }, { name: null, topicId: TOPIC_ID }), {
          name: NAME,
          topicId: TOPIC_ID,
        }),
      ),
      timeoutMs,
    }),
  ),
};

const RESOURCE = { resourceType: 2, resourceName: TOPIC };
const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 };

/** Changes and describes a topic's settings. */
export const SETTINGS: Area = {
  setUp: createTopic("a"),
  steps: weighted(
    [
      5,
      request("DescribeConfigs", {
        resources: some({
          ...RESOURCE,
          configurationKeys: mostly(null, [], ["cleanup.policy"], ["no.such.setting"]),
        }),
      }, {
        learn: (known, { results }) => known.set("described settings", results[0]?.configs ?? []),
      }),
    ],
    [
      2,
      request("AlterConfigs", {
        resources: some({ ...RESOURCE, configs: some(SETTING) }),
        validateOnly,
      }),
    ],
    [
      1,
      request("AlterConfigs", {
        resources: [{ ...RESOURCE, configs: returned("described settings", { or: [] }) }],
        validateOnly: true,
      }),
    ],
    [
      4,
      request("IncrementalAlterConfigs", {
        resources: some({
          ...RESOURCE,
          configs: some(
            fc.tuple(SETTING, anyOf(OPERATION.set, anyOf(...Object.values(OPERATION)))).map((
              [setting, configOperation],
            ) => ({ ...setting, configOperation })),
          ),
        }),
        validateOnly,
      }),
    ],
  ),
};

/** Kafka's enumerations start with these two values. */
const UNKNOWN = 0;
const ANY = 1;
const TYPE = anyOf(2, 3, 5);
const LITERAL_OR_PREFIXED = anyOf(3, 4);
const MATCH = 2;
const ALLOW = 3;
const DENY = 2;
const ACL_NAME = mostly(anyOf("log", "logs", "*"), "");
const ACL_OPERATION = mostly(anyOf(2, 3, 8), UNKNOWN, ANY, 4, 5, 6, 7, 9, 10, 11, 12);
const PRINCIPAL: Readonly<Placeholder> = new Placeholder(
  "User:ann",
  ({ prefix }) => `User:${prefix}ann`,
);
const FILTER = {
  resourceTypeFilter: anyOf(ANY, ANY, TYPE),
  resourceNameFilter: anyOf(null, ACL_NAME),
  patternTypeFilter: anyOf(ANY, MATCH, LITERAL_OR_PREFIXED),
  principalFilter: mostly(PRINCIPAL, ""),
  hostFilter: mostly(null, "*", ""),
  operation: anyOf(ANY, ANY, ACL_OPERATION),
  permissionType: mostly(anyOf(ANY, ALLOW), DENY),
};

/** Creates, describes and deletes ACLs. */
export const ACLS: Area = {
  setUp: [],
  steps: weighted(
    [3, request("DescribeAcls", FILTER)],
    [
      3,
      request("CreateAcls", {
        creations: some({
          resourceType: mostly(TYPE, ANY, 4),
          resourceName: ACL_NAME,
          resourcePatternType: mostly(LITERAL_OR_PREFIXED, ANY, MATCH),
          principal: mostly(PRINCIPAL, "", "ann"),
          host: mostly("*", "10.0.0.1"),
          operation: ACL_OPERATION,
          permissionType: mostly(ALLOW, DENY, ANY),
        }),
      }),
    ],
    [1, request("DeleteAcls", { filters: some(FILTER) })],
  ),
};
