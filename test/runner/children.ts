/** Vitest ends its workers with a signal, so their `exit` listeners never run. */
import { afterAll } from "vitest";
import { killChildren } from "../support/children.ts";

afterAll(killChildren);
