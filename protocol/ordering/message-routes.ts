/** Defines which part of a replica handles each peer message, and who may send it. */
import type { Message, MessageOf, MessageType } from "./messages.ts";

interface Route {
  /**
   * The handler. `health` and `views` are always active. During a state transfer, `transfer` also receives `core`
   * messages.
   */
  readonly owner: "core" | "replies" | "archive" | "transfer" | "views" | "health";
  /**
   * The allowed senders; each set includes the previous one. `view`: members, in the receiver's view. `members`: in any
   * view, because the message proves its content. `invited`: also future members. `peers`: also removed members.
   */
  readonly senders: "view" | "members" | "invited" | "peers";
}

export const ROUTES = {
  PROPOSE: { owner: "core", senders: "view" },
  WRITE: { owner: "core", senders: "view" },
  ACCEPT: { owner: "core", senders: "view" },
  SIGNED_ACCEPT: { owner: "core", senders: "view" },
  STATUS: { owner: "core", senders: "view" },
  FORWARD: { owner: "core", senders: "view" },
  ANNOUNCE: { owner: "core", senders: "view" },
  FETCH_REQUESTS: { owner: "core", senders: "view" },
  CLOCK: { owner: "core", senders: "view" },
  ASK: { owner: "core", senders: "view" },
  HAVE: { owner: "core", senders: "view" },
  SUSPECT: { owner: "core", senders: "view" },
  STOP: { owner: "core", senders: "view" },
  STOPDATA: { owner: "core", senders: "view" },
  SYNC: { owner: "core", senders: "view" },
  OFFER: { owner: "core", senders: "view" },
  ROOT: { owner: "core", senders: "view" },
  BATCH: { owner: "core", senders: "members" },
  HISTORY: { owner: "core", senders: "members" },
  FETCH_BATCH: { owner: "core", senders: "peers" },
  FETCH_HISTORY: { owner: "core", senders: "peers" },
  FETCH_OFFER: { owner: "core", senders: "peers" },
  FETCH_MANIFEST: { owner: "core", senders: "invited" },
  FETCH_CHUNK: { owner: "core", senders: "invited" },
  REPLY_MACS: { owner: "replies", senders: "view" },
  SUMMARY: { owner: "archive", senders: "view" },
  MANIFEST: { owner: "transfer", senders: "members" },
  CHUNK: { owner: "transfer", senders: "members" },
  LINKS: { owner: "views", senders: "peers" },
  FETCH_LINKS: { owner: "views", senders: "peers" },
  HEALTH: { owner: "health", senders: "peers" },
  TIMING: { owner: "health", senders: "peers" },
} as const satisfies Record<MessageType, Route>;

export type MessageFor<Owner extends Route["owner"]> = MessageOf<
  { [Type in MessageType]: (typeof ROUTES)[Type]["owner"] extends Owner ? Type : never }[MessageType]
>;

export function isFor<Owner extends Route["owner"]>(owner: Owner, message: Message): message is MessageFor<Owner> {
  return ROUTES[message.type].owner === owner;
}
