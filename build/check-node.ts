/**
 * The build puts this at the head of `kv` and `kv-server`. npm only warns about `engines`, and on an older Node.js the
 * programs would fail later, with an error that does not name the cause.
 */
declare const NODE_MAJOR_MIN: number;

if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR_MIN) {
  console.error(`Quorate needs Node.js ${NODE_MAJOR_MIN} or later, but ${process.execPath} is ${process.version}`);
  process.exit(2);
}
