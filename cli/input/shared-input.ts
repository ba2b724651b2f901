/**
 * Detects that stdin is a file that another program has partly read, as in `while read k v; do kv put "$k" $v; done
 * <list`. A pipe never counts: a loop that reads from one looks like a script that passes it on. Only Linux shows the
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
