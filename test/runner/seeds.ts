/**
 * A test gets the same random input, keys and jitter whether it runs alone or after others. Child processes and threads
 * are not seeded.
 */
import { relative } from "node:path";
import * as fc from "fast-check";
import { beforeEach, expect } from "vitest";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { random, randomBytes, reseed } from "../support/random.ts";
import { SEED } from "../support/soak.ts";

fc.configureGlobal({ seed: SEED });
Math.random = random;
Object.assign(nodeCrypto, { random: randomBytes });
reseed(relative(import.meta.dirname, expect.getState().testPath ?? ""));
beforeEach(({ task }) => reseed(task.id));
