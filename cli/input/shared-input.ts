/**
 * Detects that stdin is a file that another program has partly read, as in `while read k v; do kv put "$k" $v; done
 * <list`. This cannot be detected for a pipe. Only Linux shows the
 * position in a file.
 */
import { fstatSync, readFileSync } from "node:fs";

export function isPartlyRead(): boolean {
  try {
    return fstatSync(0).isFile() && /^pos:\s*[1-9]/m.test(readFileSync("/proc/self/fdinfo/0", "utf8"));
  } catch {
    return false;
  }
}
