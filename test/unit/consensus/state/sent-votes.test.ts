import { describe, expect, it } from "vitest";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { SentVotes } from "../../../../server/consensus/agreement/sent-votes.ts";

type Type = "PROPOSE" | "WRITE" | "ACCEPT" | "SIGNED_ACCEPT" | "SYNC";

function message(type: Type, batch: number, { regency = 1, instance = 5 } = {}): Message {
  const content = { digest: `${batch}`.repeat(32), signature: EMPTY, batch: Uint8Array.of(batch) };
  return { type, view: 0, regency, instance, envelopes: [], stopData: [], ...content };
}

function sending(...messages: Message[]) {
  const sent = new SentVotes();
  return () => {
    for (const each of messages) sent.check(each);
  };
}

describe("a replica's self-check against contradicting its own votes", () => {
  it.each(["PROPOSE", "WRITE", "ACCEPT", "SIGNED_ACCEPT", "SYNC"] as const)(
    "throws on a second %s for another batch in the same instance and term, but not in the next term",
    (type) => {
      expect(sending(message(type, 1), message(type, 2))).toThrow(/ one /);
      expect(sending(message(type, 1), message(type, 2, { regency: 2 }))).not.toThrow();
    },
  );

  it.each(["PROPOSE", "WRITE", "ACCEPT"] as const)(
    "allows a repeated %s, and still throws on a conflicting one after voting in the next instance",
    (type) => {
      const earlier = [message(type, 1), message(type, 2, { instance: 6 })];
      expect(sending(...earlier, message(type, 1))).not.toThrow();
      expect(sending(...earlier, message(type, 3))).toThrow(/ one /);
    },
  );

  it("throws on a vote in a lower leader term than an earlier vote", () => {
    expect(sending(message("WRITE", 1, { regency: 2 }), message("ACCEPT", 1))).toThrow(/was left/);
  });
});
