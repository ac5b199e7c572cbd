/**
 * Process-level settings of `walrus serve`. They are environment variables, not `--config` names,
 * because other threads and commands also read them. The S3 client reads its settings with the AWS
 * variables (world/real/s3/settings.ts).
 *
 * @module
 */

import { BOOLEAN, choice, defineSettings, stringType } from "../../server/common/setting.ts";
import { LOG_LEVELS } from "../../world/mod.ts";

/** All settings of the process. */
export const PROCESS_SETTINGS = defineSettings("process", {
  logThreshold: {
    name: "log.level",
    hasFlag: true,
    type: choice(...LOG_LEVELS, "off"),
    default: "info",
    description: "Log level: debug, info, warn, error or off.",
  },
  disableUring: {
    name: "disable.io.uring",
    // As in the original Walrus, the value 1 means true.
    type: { ...BOOLEAN, isValid: () => true, decode: (text) => !/^(0|false|no|off)$/.test(text) },
    default: false,
    description: "Whether to use ordinary file I/O and the runtime's sockets instead of io_uring.",
  },
  s3AddressingStyle: {
    name: "s3.addressing.style",
    type: choice("auto", "path", "virtual"),
    default: "auto",
    description: "Whether S3 requests use path-style or virtual-hosted-style addressing.",
  },
  s3Encryption: {
    name: "s3.encryption",
    type: choice("auto", "none", "AES256", "aws:kms", "aws:kms:dsse"),
    default: "auto",
    description: "Server-side encryption of uploaded objects.",
  },
  s3KmsKeyId: {
    name: "s3.kms.key.id",
    type: stringType("a key id, alias or ARN", () => true),
    default: "",
    description: "KMS key for aws:kms encryption.",
  },
  s3Checksum: {
    name: "s3.checksum",
    type: choice("auto", "crc32c", "md5", "none"),
    default: "auto",
    description: "Checksum algorithm for uploads.",
  },
  s3ConditionalWrites: {
    name: "s3.conditional.writes",
    type: choice("auto", "off"),
    default: "auto",
    description: "Whether uploads are sent with If-None-Match.",
  },
});
