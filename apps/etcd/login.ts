/**
 * Checks the password and the token of the API server's only user. Without a user, it answers as etcd does while
 * authentication is off, so no password is ever accepted unchecked.
 */
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { authenticationFailed, authenticationOff, invalidToken, noUser } from "./errors.ts";

export interface User {
  readonly name: string;
  readonly password: string;
}

export class Login {
  readonly #token: string | null;

  constructor(user?: User) {
    this.#token = user ? tokenOf(user) : null;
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
