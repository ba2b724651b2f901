/** Sends the page's requests to the local server of `kv ui`. */

import type { ProposalInfo } from "../../../admin/ballots/proposal-info.ts";
import type { ChangeLog } from "../../../admin/logged-change.ts";
import type { ClusterAnswer, Grants, ProposalLine, Read, StatusReport } from "../api.ts";
import type { Condition } from "../conditions.ts";

const TOKEN_STORAGE_KEY = "quorate-token";

export function tokenIn(hash: string): string | null {
  return /^#([\w-]{20,})$/.exec(hash)?.[1] ?? null;
}

/** Moves the token from the URL to the browser's storage, so that it stays out of the history and serves new tabs. */
export function takeToken(): string {
  const inAddress = tokenIn(location.hash);
  if (inAddress !== null) {
    localStorage.setItem(TOKEN_STORAGE_KEY, inAddress);
    history.replaceState(null, "", location.pathname);
  }
  return inAddress ?? localStorage.getItem(TOKEN_STORAGE_KEY) ?? "";
}

export class Server {
  readonly #token: string;

  constructor(token: string) {
    this.#token = token;
  }

  cluster(): Promise<ClusterAnswer> {
    return this.#ask("/api/cluster");
  }

  status(): Promise<StatusReport> {
    return this.#ask("/api/status");
  }

  grants(): Promise<Read<Grants>> {
    return this.#ask("/api/grants");
  }

  proposals(): Promise<Read<readonly ProposalLine[]>> {
    return this.#ask("/api/proposals");
  }

  proposal(id: string): Promise<Read<ProposalInfo>> {
    return this.#ask(`/api/proposals/${id}`);
  }

  record(before: number | null): Promise<Read<ChangeLog>> {
    return this.#ask(before === null ? "/api/record" : `/api/record/${before}`);
  }

  async saveViews(bytes: Uint8Array): Promise<void> {
    await this.#send("/api/views", Uint8Array.from(bytes));
  }

  async change(replica: number, condition: Condition): Promise<void> {
    await this.#send(`/api/replicas/${replica}`, JSON.stringify({ condition }));
  }

  async #ask<T>(path: string): Promise<T> {
    return (await (await this.#fetch(path)).json()) as T;
  }

  async #send(path: string, body: string | Uint8Array<ArrayBuffer>): Promise<void> {
    await this.#fetch(path, { method: "POST", body });
  }

  async #fetch(path: string, options: RequestInit = {}): Promise<Response> {
    const headers = { Authorization: `Bearer ${this.#token}` };
    const response = await fetch(path, { ...options, headers });
    if (response.status === 401) throw new TokenMissing();
    if (!response.ok) throw new Error((await response.text()).trim());
    return response;
  }
}

/** The page's URL has no token, or a token from an earlier `kv ui`. */
export class TokenMissing extends Error {
  constructor() {
    super("Open the full address that kv ui printed. It ends with a secret token.");
  }
}
