require("./require_build.cjs");
module.exports = require("../../../dist/git/cjs/client/mod.js");

// Node.js reads the names for `import` from this text, before it runs the file.
// deno-lint-ignore no-constant-condition
if (false) {
  module.exports = {
    BufferFullError,
    ClientClosedError,
    ClientError,
    ConnectError,
    ForbiddenError,
    InvalidRequestError,
    JobError,
    NodeNetwork,
    OffsetMismatchError,
    OffsetOutOfRangeError,
    OpenTransactionError,
    OutcomeUnknownError,
    PartialProduceError,
    PartitionLostError,
    PartitionRequiredError,
    ProtocolError,
    Queue,
    ReceivedMessage,
    RequestTimeoutError,
    ServerError,
    TopicRecreatedError,
    UnavailableError,
    UnknownTopicError,
    VerifiedNetwork,
    WalrusClient,
    partitionOfKey,
  };
}
