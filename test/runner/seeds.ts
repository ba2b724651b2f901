/** A test gets the same random input whether it runs alone or after others. */
import fc from "fast-check";
import { beforeEach } from "vitest";
import { reseed } from "../support/random.ts";
import { SEED } from "../support/soak.ts";

fc.configureGlobal({ seed: SEED });
reseed("");
beforeEach(({ task }) => reseed(task.fullName));
