/** The planted bugs of all tables in bugs/. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { Mutation } from "./mutation.ts";

const FOLDER = join(import.meta.dirname, "bugs");
const tables = await Promise.all(readdirSync(FOLDER).map((file) => import(join(FOLDER, file))));

export const PLANTED_BUGS: readonly Mutation[] = tables.flatMap(({ BUGS }) => BUGS);
