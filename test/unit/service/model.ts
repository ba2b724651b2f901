/**
 * A reference model of protocol section 3 and the key-value service: plain objects and arrays, no persistence. It is
 * slow, but easy to check against the text.
 */
import { EMPTY, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { decodeResolve, type Request } from "../../../protocol/ordering/request.ts";
import {
  encodeResolution,
  encodeResult,
  encodeResults,
  type Resolution,
  type Result,
} from "../../../protocol/store/commands.ts";
import type { ClientTableLimits } from "../../../server/service/clients/client-table.ts";
import { decodeCommand } from "./fixtures.ts";

export interface ModelAnswer {
  status: string;
  /** Null if the result is no longer cached. */
  result: Uint8Array | null;
  instance: number;
}

interface ModelSequence extends ModelAnswer {
  sequence: number;
  digest: string | null;
  age: number;
}

interface ModelSession {
  number: number;
  base: number;
  lastInstance: number;
  sequences: ModelSequence[];
}

interface ModelClient {
  id: string;
  watermark: number;
  lastMs: number;
  sinceMs: number;
  regular: boolean;
  sessions: ModelSession[];
}

/** An evicted client. */
interface ModelFormer extends Omit<ModelClient, "sessions"> {
  next: number;
}

interface ModelEntry {
  key: string;
  value: Uint8Array;
  createRevision: number;
  modRevision: number;
  version: number;
}

function contentOf(clients: readonly ModelClient[]): { records: number; bytes: number } {
  const sessions = clients.flatMap((client) => client.sessions);
  const sequences = sessions.flatMap((session) => session.sequences);
  const bytes = sequences.reduce((sum, one) => sum + (one.result?.length ?? 0), 0);
  return { records: sessions.length + sequences.length, bytes };
}

export class Model {
  readonly limits: ClientTableLimits;
  readonly level: number;
  clients: ModelClient[] = [];
  formers: ModelFormer[] = [];
  entries: ModelEntry[] = [];
  floor = 0;
  revision = 0;
  instance = 0;
  age = 0;

  constructor(limits: ClientTableLimits, level = 0) {
    this.limits = limits;
    this.level = level;
  }

  execute(requests: readonly Request[], now: number): ModelAnswer[] {
    this.instance += 1;
    for (const client of this.clients.filter((one) => now - one.lastMs > this.limits.clientIdleMsMax)) {
      this.clients = this.clients.filter((one) => one !== client);
      this.floor = Math.max(this.floor, client.watermark, ...client.sessions.map((session) => session.number));
    }
    for (const former of [...this.formers]) {
      const usedMs = former.regular ? former.lastMs : former.watermark / 1000;
      if (now - usedMs > this.limits.clientIdleMsMax) this.forget(former);
    }
    while (this.level > 0 && this.clients.length > this.limits.maxClients) this.evictClient(now, null);
    while (this.level > 0 && this.haveTooMuch()) this.evictClient(now, null, (client) => this.isHeavy(client));
    return requests.map((request) => ({
      ...(request.kind === "resolve" ? this.resolve(request, now) : this.ordered(request, now)),
    }));
  }

  lookup(request: Request): ModelAnswer | null {
    const client = this.clients.find((one) => one.id === request.client);
    const session = client?.sessions.find((one) => one.number === request.session);
    const former = this.formers.find((one) => one.id === request.client);
    if (former?.next && former.watermark === request.session) {
      return request.sequence < former.next ? this.answer("ACKED") : null;
    }
    if (!session) {
      const expired = Math.max((client ?? former)?.watermark ?? 0, this.floor);
      return request.session <= expired ? this.expired(expired) : null;
    }
    return this.settled(session, request);
  }

  private answer(status: string, result: Uint8Array = EMPTY): ModelAnswer {
    return { status, result, instance: this.instance };
  }

  private expired(watermark: number): ModelAnswer {
    return this.answer("SESSION_EXPIRED", new Writer(8).u53(watermark).finish());
  }

  private settled(session: ModelSession, request: Request): ModelAnswer | null {
    if (request.sequence < session.base) return this.answer("ACKED");
    const earlier = session.sequences.find((one) => one.sequence === request.sequence);
    if (!earlier) return null;
    return earlier.digest !== null && earlier.digest !== request.digest ? this.answer("SEQUENCE_CONFLICT") : earlier;
  }

  /** The live session, opened if necessary, or the refusal. */
  private open(id: string, number: number, now: number): ModelSession | ModelAnswer {
    let client = this.clients.find((one) => one.id === id);
    const live = client?.sessions.find((one) => one.number === number);
    if (live) return live;
    const former = this.formers.find((one) => one.id === id);
    const goesOn = former !== undefined && former.next > 0 && former.watermark === number;
    const watermark = (client ?? former)?.watermark ?? 0;
    const full = this.clients.length >= this.limits.maxClients;
    if (!goesOn) {
      const expired = Math.max(watermark, this.floor);
      if (number <= expired) return this.expired(expired);
      const { sessionAheadMsMax, sessionAheadFullMsMax } = this.limits;
      const formersFull = this.formers.filter((one) => !one.regular).length >= this.limits.formerClientsMax;
      const ahead =
        this.level > 0 && (full || formersFull) ? Math.max(now, watermark / 1000) + sessionAheadFullMsMax : Infinity;
      if (number / 1000 > Math.min(now + sessionAheadMsMax, ahead))
        return this.answer("REFUSED", utf8("SESSION_AHEAD"));
    }
    if (!client) {
      if (full && this.level === 0) return this.answer("REFUSED", utf8("CLIENTS_FULL"));
      client = { id, watermark: 0, lastMs: now, sinceMs: now, regular: false, sessions: [] };
      if (former) {
        const { sinceMs, regular } = former;
        Object.assign(client, { sinceMs, regular, watermark: goesOn ? former.watermark - 1 : former.watermark });
        this.formers = this.formers.filter((one) => one !== former);
      }
      if (full) this.evictClient(now, client);
      this.clients.push(client);
    }
    const base = goesOn ? former.next : 1;
    const session: ModelSession = { number, base, lastInstance: this.instance, sequences: [] };
    if (client.sessions.length === this.limits.sessionsMax) {
      client.sessions.sort((a, b) => a.lastInstance - b.lastInstance || a.number - b.number);
      client.watermark = Math.max(client.watermark, client.sessions.shift()?.number ?? 0);
    }
    client.sessions.push(session);
    return session;
  }

  private haveTooMuch(): boolean {
    const { maxClients, recordsMax, repliesBytesMax, lightRecordsMax, lightRepliesBytesMax } = this.limits;
    const { records, bytes } = contentOf(this.clients);
    return (
      records > recordsMax + lightRecordsMax * maxClients || bytes > repliesBytesMax + lightRepliesBytesMax * maxClients
    );
  }

  private isHeavy(client: ModelClient): boolean {
    const { records, bytes } = contentOf([client]);
    return records > this.limits.lightRecordsMax || bytes > this.limits.lightRepliesBytesMax;
  }

  /** Drops the client's least recently used sessions, but never the one just used. */
  private shrink(id: string, used: ModelSession): void {
    const client = this.clients.find((one) => one.id === id);
    if (!client || this.level === 0) return;
    const records = () => client.sessions.reduce((sum, session) => sum + 1 + session.sequences.length, 0);
    while (client.sessions.length > 1 && records() > this.limits.clientRecordsMax) {
      const others = client.sessions.filter((session) => session !== used);
      others.sort((a, b) => a.lastInstance - b.lastInstance || a.number - b.number);
      client.watermark = Math.max(client.watermark, others[0]?.number ?? 0);
      client.sessions = client.sessions.filter((session) => session !== others[0]);
    }
  }

  /** Evicts the least recently used client and remembers its newest session. */
  private evictClient(now: number, returning: ModelClient | null, may = (_: ModelClient): boolean => true): void {
    this.clients.sort((a, b) => a.lastMs - b.lastMs || (a.id < b.id ? -1 : 1));
    const [{ sessions, ...client }] = this.clients.splice(this.clients.findIndex(may), 1) as [ModelClient];
    const watermark = Math.max(client.watermark, ...sessions.map((session) => session.number));
    const newest = sessions.find((session) => session.number === watermark);
    const next = newest ? Math.max(newest.base, ...newest.sequences.map((one) => one.sequence + 1)) : 0;
    const { formerClientsMax, regularClientsMax, regularAfterMs, regularIdleMsMax } = this.limits;
    const former: ModelFormer = { ...client, watermark, next };
    if (!former.regular && former.lastMs - former.sinceMs >= regularAfterMs) {
      const regulars = [returning, ...this.clients, ...this.formers].filter((one) => one?.regular);
      const idle = this.formers.filter((one) => one.regular && now - one.lastMs > regularIdleMsMax);
      idle.sort((a, b) => a.lastMs - b.lastMs || (a.id < b.id ? -1 : 1));
      former.regular = regulars.length < regularClientsMax || idle.length > 0;
      if (regulars.length >= regularClientsMax && idle[0]) idle[0].regular = false;
    }
    this.formers.push(former);
    for (;;) {
      const others = this.formers.filter((one) => !one.regular);
      others.sort((a, b) => a.watermark - b.watermark || (a.id < b.id ? -1 : 1));
      if (others.length <= formerClientsMax || !others[0] || others[0].watermark > now * 1000) return;
      this.forget(others[0]);
    }
  }

  private forget(former: ModelFormer): void {
    this.formers = this.formers.filter((one) => one !== former);
    this.floor = Math.max(this.floor, former.watermark);
  }

  private acked(session: ModelSession, request: Request): void {
    session.base = Math.max(session.base, request.ackedBelow);
    session.sequences = session.sequences.filter((one) => one.sequence >= session.base);
  }

  private used(id: string, now: number): void {
    for (const client of this.clients) if (client.id === id) client.lastMs = now;
  }

  private ordered(request: Request, now: number): ModelAnswer {
    const session = this.open(request.client, request.session, now);
    if ("status" in session) return session;
    this.used(request.client, now);
    this.acked(session, request);
    const settled = this.settled(session, request);
    if (settled) return settled;
    if (request.sequence >= session.base + this.limits.sessionWindow) return this.answer("WINDOW_FULL");
    if (request.deadlineMs !== 0 && now > request.deadlineMs) return this.answer("DEADLINE");
    const result = encodeResults(request.commands.map((command) => encodeResult(this.command(command))));
    const cached = result.length > this.limits.cachedReplyBytesMax ? null : result;
    this.remember(session, request.sequence, { status: "OK", result: cached, digest: request.digest });
    const client = this.clients.find((one) => one.id === request.client);
    const cache = (client?.sessions ?? []).flatMap((one) => one.sequences).sort((a, b) => a.age - b.age);
    let bytes = cache.reduce((sum, one) => sum + (one.result?.length ?? 0), 0);
    const { cachedRepliesBytesMax, clientRepliesBytesMax } = this.limits;
    for (const oldest of cache) {
      if (bytes <= (this.level > 0 ? clientRepliesBytesMax : cachedRepliesBytesMax)) break;
      if (oldest.status !== "OK") continue;
      bytes -= oldest.result?.length ?? 0;
      oldest.result = null;
    }
    this.shrink(request.client, session);
    return this.answer("OK", result);
  }

  private remember(
    session: ModelSession,
    sequence: number,
    fields: Pick<ModelSequence, "status" | "result" | "digest">,
  ): void {
    session.lastInstance = this.instance;
    this.age += 1;
    session.sequences.push({ sequence, instance: this.instance, age: this.age, ...fields });
  }

  private resolve(request: Request, now: number): ModelAnswer {
    const target = decodeResolve(request.commands[0] ?? EMPTY);
    if (request.deadlineMs !== 0 && now > request.deadlineMs) return this.answer("DEADLINE");
    const sessions = (): ModelSession[] => this.clients.find((one) => one.id === request.client)?.sessions ?? [];
    const own = sessions().find((one) => one.number === request.session);
    if (own) {
      this.used(request.client, now);
      this.acked(own, request);
    }
    const resolution = (value: Resolution): ModelAnswer => this.answer("OK", encodeResolution(value));
    const former = this.formers.find((one) => one.id === request.client && one.watermark === target.session);
    const base = sessions().find((one) => one.number === target.session)?.base ?? (former?.next || 1);
    if (target.sequence >= base + 2 * this.limits.sessionWindow) return resolution({ type: "unknown" });
    const session = this.open(request.client, target.session, now);
    if ("status" in session) return session.status === "SESSION_EXPIRED" ? resolution({ type: "unknown" }) : session;
    this.used(request.client, now);
    if (target.sequence < session.base) return resolution({ type: "unknown" });
    const earlier = session.sequences.find((one) => one.sequence === target.sequence);
    if (earlier?.status === "CANCELLED") return resolution({ type: "cancelled" });
    if (earlier?.result) return resolution({ type: "replied", status: 0, results: earlier.result });
    if (earlier) return resolution({ type: "executed" });
    this.remember(session, target.sequence, { status: "CANCELLED", result: EMPTY, digest: null });
    this.shrink(request.client, session);
    return resolution({ type: "cancelled" });
  }

  private command(bytes: Uint8Array): Result {
    const command = decodeCommand(bytes);
    if (command.type === "range") {
      const to = command.to === null ? null : latin1(command.to);
      const inside = this.entries
        .filter((entry) => entry.key >= latin1(command.from) && (to === null || entry.key < to))
        .sort((a, b) => (a.key < b.key ? -1 : 1));
      if (command.reverse) inside.reverse();
      const entries = inside.slice(0, command.limit || undefined).map((entry) => ({
        ...entry,
        key: new Uint8Array(Buffer.from(entry.key, "latin1")),
        value: command.keysOnly ? null : entry.value,
      }));
      return { type: "page", revision: this.revision, more: entries.length < inside.length, entries };
    }
    if (command.type === "noop" || command.type === "level") throw new Error("not generated");
    const key = latin1(command.key);
    const entry = this.entries.find((one) => one.key === key);
    if (command.type === "get") {
      if (!entry) return { type: "absent", revision: this.revision };
      const { value, createRevision, modRevision, version } = entry;
      return { type: "found", value, createRevision, modRevision, version };
    }
    const condition = command.type === "cas" ? command.expect : command.ifRevision;
    if (condition !== null && condition !== (entry?.modRevision ?? 0)) {
      return { type: "conflict", modRevision: entry?.modRevision ?? 0 };
    }
    if (command.type === "delete") {
      if (!entry) return { type: "absent", revision: this.revision };
      this.entries = this.entries.filter((one) => one !== entry);
      this.revision += 1;
      return { type: "deleted", revision: this.revision };
    }
    this.revision += 1;
    const createRevision = entry?.createRevision ?? this.revision;
    const version = (entry?.version ?? 0) + 1;
    this.entries = this.entries.filter((one) => one !== entry);
    const modRevision = this.revision;
    this.entries.push({ key, value: new Uint8Array(command.value), createRevision, modRevision, version });
    return { type: "written", createRevision, modRevision, version };
  }
}
