/** The parts of the cluster file that other files and answers contain, as zod schemas. cluster.ts defines them. */
import * as z from "zod/mini";
import { schemaOf } from "../base/json-schemas.ts";
import type { Infer } from "../base/json-shape.ts";
import { KEY, MEMBER_FIELDS, REVISION_OFFSET } from "./cluster.ts";

type MemberSchemas = {
  -readonly [Name in keyof typeof MEMBER_FIELDS]: z.ZodMiniType<Infer<(typeof MEMBER_FIELDS)[Name]>>;
};

export const keySchema = schemaOf(KEY);
export const revisionOffsetSchema = schemaOf(REVISION_OFFSET);
export const memberSchema = z.strictObject(
  Object.fromEntries(
    Object.entries(MEMBER_FIELDS).map(([name, shape]) => [name, schemaOf<string | number>(shape)]),
  ) as MemberSchemas,
);
