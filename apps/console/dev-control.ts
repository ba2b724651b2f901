/**
 * The control server of `kv dev`, through which `kv ui` changes the condition of its replicas. Its port and token are
 * in `dev.json` next to the cluster file, which only the user can read.
 */

import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { type Changeable, CONDITIONS, type Condition, type LocalReplica } from "./conditions.ts";
import {
  type GuardedAnswer,
  type GuardedRequest,
  type GuardedServer,
  json,
  LOOPBACK,
  openGuarded,
  text,
} from "./guarded-server.ts";

const ANSWER_MS_MAX = 500;
/** A replica may need this long to stop and to start again. */
const CHANGE_MS_MAX = 60_000;

const place = z.object({ port: z.int().min(1).max(65_535), token: z.string().min(1).max(128) });
const localReplicas = z.array(
  z.object({ replica: z.int().min(0), condition: z.enum(CONDITIONS), changing: z.boolean() }),
);
const wanted = z.object({ condition: z.enum(CONDITIONS) });

function placeFile(directory: string): string {
  return join(directory, "dev.json");
}

export async function answerChange(
  { method, path, body }: GuardedRequest,
  change: (replica: number, condition: Condition) => Promise<GuardedAnswer>,
): Promise<GuardedAnswer> {
  const [, id] = /^\/api\/replicas\/(\d{1,9})$/.exec(path) ?? [];
  if (method !== "POST" || id === undefined) return text(404, "not found");
  const asked = wanted.safeParse(parsed(body));
  if (!asked.success) return text(400, `the condition must be one of: ${CONDITIONS.join(", ")}`);
  return await change(Number(id), asked.data.condition);
}

function parsed(body: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(body).toString("utf8"));
  } catch {
    return null;
  }
}

export async function openDevControl(
  directory: string,
  local: Changeable,
  warn: (text: string) => void,
): Promise<Pick<GuardedServer, "close">> {
  const server = await openGuarded({
    port: 0,
    warn,
    api: async (request) => {
      if (request.method === "GET" && request.path === "/api/replicas") return json(local.replicas);
      return await answerChange(request, async (replica, condition) => {
        await local.change(replica, condition);
        return json(local.replicas);
      });
    },
  });
  const file = placeFile(directory);
  // A killed `kv dev` may have left the file behind, and `mode` applies only to new files.
  rmSync(file, { force: true });
  writeFileSync(file, JSON.stringify({ port: server.port, token: server.token }), { mode: 0o600, flag: "wx" });
  return {
    async close() {
      rmSync(file, { force: true });
      await server.close();
    },
  };
}

export interface DevControl {
  /** Null if `kv dev` does not answer, for example because it was killed. */
  replicas(): Promise<readonly LocalReplica[] | null>;
  change(replica: number, condition: Condition): Promise<GuardedAnswer>;
}

/** Null if there is no usable `dev.json` next to the cluster file. */
export function findDevControl(clusterPath: string): DevControl | null {
  let found: z.output<typeof place>;
  try {
    found = place.parse(JSON.parse(readFileSync(placeFile(dirname(clusterPath)), "utf8")));
  } catch {
    return null;
  }
  const { port, token } = found;
  const ask = (path: string, timeoutMs: number, body?: string): Promise<Response> =>
    fetch(`http://${LOOPBACK}:${port}${path}`, {
      headers: { Authorization: `Bearer ${token}` },
      signal: AbortSignal.timeout(timeoutMs),
      redirect: "error",
      ...(body === undefined ? {} : { method: "POST", body }),
    });
  return {
    async replicas() {
      try {
        return localReplicas.parse(await (await ask("/api/replicas", ANSWER_MS_MAX)).json());
      } catch {
        return null;
      }
    },
    async change(replica, condition) {
      try {
        const answer = await ask(`/api/replicas/${replica}`, CHANGE_MS_MAX, JSON.stringify({ condition }));
        return text(answer.status, (await answer.text()).trim());
      } catch (error) {
        return text(502, `kv dev is not responding: ${(error as Error).message}`);
      }
    },
  };
}
