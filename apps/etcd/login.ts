/**
 * Checks the password and the token of the API server's only user. Without a user, it answers as etcd does while
 * authentication is off, so no password is ever accepted unchecked.
 */
import { createHash, createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import { authenticationFailed, authenticationOff, invalidToken, noUser } from "./errors.ts";

export interface User {
  readonly name: string;
  readonly password: string;
}

export class Login {
  #token: string | null;
  #isLocked = false;

  constructor(user?: User) {
    this.#token = user ? tokenOf(user) : null;
  }

  /** Returns whether the token has changed. Null refuses everybody. */
  replace(user: User | null): boolean {
    if (user === null && this.#isLocked) return false;
    const before = this.#token;
    this.#isLocked = user === null;
    this.#token = user ? tokenOf(user) : randomBytes(32).toString("hex");
    return this.#token !== before;
  }

  get isRequired(): boolean {
    return this.#token !== null;
  }

  /** Returns the token. @throws EtcdError */
  authenticate(user: User): string {
    if (this.#token === null) throw authenticationOff();
    if (!isSame(tokenOf(user), this.#token)) throw authenticationFailed();
    return this.#token;
  }

  /** @throws EtcdError */
  check(token: string | undefined): void {
    if (this.#token === null) return;
    if (!token) throw noUser();
    if (!isSame(token.replace(/^Bearer /, ""), this.#token)) throw invalidToken();
  }
}

/** Not random, because a client sends one token to all its endpoints, also after they restart. */
function tokenOf({ name, password }: User): string {
  return createHmac("sha256", "kv etcd token")
    .update(JSON.stringify([name, password]))
    .digest("hex");
}

function isSame(given: string, expected: string): boolean {
  const digest = (text: string): Buffer => createHash("sha256").update(text).digest();
  return timingSafeEqual(digest(given), digest(expected));
}

const REREAD_MS = 1_000;

/** Applies a new password within a second, and calls `onChange`. Returns the function that stops this. */
export function followPassword(login: Login, read: () => User, onChange: (text: string) => void): () => void {
  const timer = setInterval(() => {
    let user: User | null = null;
    let text = "the password has changed; clients must log in again";
    try {
      user = read();
    } catch (error) {
      // Whoever deletes or empties the file wants the old password to stop working.
      text = `nobody can log in: ${(error as Error).message}`;
    }
    if (login.replace(user)) onChange(text);
  }, REREAD_MS);
  return () => clearInterval(timer);
}
