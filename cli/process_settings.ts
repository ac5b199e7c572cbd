/**
 * The settings of the `walrus serve` process around the node. They are environment variables only: other threads and
 * commands read them, too. The S3 client reads its own, together with AWS' variables (world/real/s3/settings.ts).
 *
 * @module
 */

import { BOOLEAN, choice, defineSettings, stringType } from "../server/common/setting.ts";
import { LOG_LEVELS } from "../world/mod.ts";

/** All settings of the process. */
export const PROCESS_SETTINGS = defineSettings("process", {
  logThreshold: {
    name: "log",
    type: choice(...LOG_LEVELS, "off"),
    default: "info",
    description: "Minimum level of the lines that are logged.",
  },
  disableUring: {
    name: "disable.io.uring",
    // As in the original Walrus, 1 switches it on.
    type: { ...BOOLEAN, isValid: () => true, decode: (text) => !/^(0|false|no|off)$/.test(text) },
    default: false,
    description: "Whether to use plain file calls and the runtime's sockets in place of io_uring.",
  },
  s3AddressingStyle: {
    name: "s3.addressing.style",
    type: choice("auto", "path", "virtual"),
    default: "auto",
    description: "Whether the bucket's name is in the path or in the host name.",
  },
  s3Encryption: {
    name: "s3.encryption",
    type: choice("auto", "none", "AES256", "aws:kms", "aws:kms:dsse"),
    default: "auto",
    description: "Server-side encryption of uploaded objects.",
  },
  s3KmsKeyId: {
    name: "s3.kms.key.id",
    type: stringType("a key's id, alias or ARN", () => true),
    default: "",
    description: "The KMS key for aws:kms.",
  },
  s3Checksum: {
    name: "s3.checksum",
    type: choice("auto", "crc32c", "md5", "none"),
    default: "auto",
    description: "Checksum that is sent with each upload.",
  },
  s3ConditionalWrites: {
    name: "s3.conditional.writes",
    type: choice("auto", "off"),
    default: "auto",
    description: "Whether uploads are sent with If-None-Match.",
  },
});
