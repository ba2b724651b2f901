/**
 * The cores that this process can use. Depending on its version, Node.js ignores a container's CPU limit, or those of
 * enclosing groups.
 */
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";

/**
 * Whole cores within the lowest quota of the control groups (versions 1 and 2) around this process, and at least one.
 */
export function usableCores(cores = availableParallelism(), root = "/"): number {
  const read = (...path: string[]): string => {
    try {
      return readFileSync(join(root, ...path), "utf8");
    } catch {
      return "";
    }
  };
  const limits = [cores];
  for (const [, controllers = "", group = ""] of read("proc/self/cgroup").matchAll(/^\d+:([^:\n]*):(.*)$/gm)) {
    if (controllers !== "" && !controllers.split(",").includes("cpu")) continue;
    const files = controllers === "" ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"];
    // Version 1 is mounted under the names of all its controllers, or of this one.
    for (const mount of controllers === "" ? [""] : [controllers, "cpu"]) {
      // A container may see its own group as the root, although the path names it as the host does.
      for (const steps = group.split("/"); steps.length > 0; steps.pop()) {
        const text = files.map((file) => read("sys/fs/cgroup", mount, ...steps, file)).join(" ");
        const [quotaUs = 0, periodUs = 0] = text.split(/\s+/).map(Number);
        if (quotaUs > 0 && periodUs > 0) limits.push(quotaUs / periodUs);
      }
    }
  }
  return Math.max(1, Math.floor(Math.min(...limits)));
}
