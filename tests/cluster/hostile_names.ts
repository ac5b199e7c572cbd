/**
 * Names that a user may choose, and that a careless program takes for something else. Most aim at
 * an object named `victim`.
 *
 * @module
 */

/** Names that are dangerous in the path of a URL. */
export const HOSTILE_PATH_NAMES: readonly string[] = [
  ...["a/../../topics/victim", "a/../victim", "./victim", "../../victim", "victim/", "/victim"],
  ...["victim/history", "victim/purge", "..\\victim", "a%2F..%2Fvictim", "%76ictim", "100%"],
  ...["victim?", "victim#", "victim;a", "victim ", " victim", "victim\0", "\ufeffvictim"],
  ...["victim HTTP/1.1\r\nHost: a\r\n\r\n", "．．／victim", ".", "..", "", "名".repeat(1000)],
  // These need no encoding. The first is the victim in base64url.
  ...["dmljdGlt", "a b+c&d=e", "größe", "group:a@b.c", "a..b"],
];

/** Those names, and others that are dangerous in a command or in a metric's label. */
export const HOSTILE_NAMES: readonly string[] = [
  ...HOSTILE_PATH_NAMES,
  ...["victim$(touch pwned)", "victim`touch pwned`", "victim$Consumer", "a'; touch pwned; '"],
  ...['a"; touch pwned; "', "a\\'b\\", "a > pwned", "a!!", "~", "{victim,a}", "victim*", "*"],
  ...["-victim", "--help", "--", "-", "--addr=http://127.0.0.1:1", "a --addr=http://127.0.0.1:1"],
  ...["victim\x15touch pwned #", "victim\ntouch pwned", "a\tb", "a\\tb", "a\x1b[2Kb", "a\u202eb"],
  ...["a'$(touch pwned)'", "a  b", "a\u00a0b", "list", "help"],
];
