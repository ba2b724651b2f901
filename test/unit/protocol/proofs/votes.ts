/** Builds valid or flawed evidence of two WRITEs for the newest view of a `Notary`. */
import { utf8 } from "../../../../protocol/base/bytes.ts";
import type { Identity } from "../../../../protocol/crypto/identity.ts";
import { type WriteStatement, writeStatement } from "../../../../protocol/ordering/messages.ts";
import { voteEvidenceText } from "../../../../protocol/proofs/vote-evidence.ts";
import { crypto } from "../view-fixture.ts";
import type { Notary } from "./notary.ts";

interface Flaws {
  /** Default: 2. */
  readonly replica?: number;
  /** Default: that of the replica. */
  readonly identity?: Identity;
  /** Fields that are signed instead of those stated in the file. */
  readonly first?: Partial<WriteStatement>;
  readonly second?: Partial<WriteStatement>;
  readonly secondStatement?: typeof writeStatement;
}

export function votesOf({ world, chain, genesis }: Notary, flaws: Flaws = {}): string {
  const { replica = 2, first = {}, second = {}, secondStatement = writeStatement } = flaws;
  const view = chain.newest;
  const { signSeed } = flaws.identity ?? (world.identitiesOf(view).get(replica) as Identity);
  const ballot = { view: view.id, regency: 1, instance: 7 };
  const signed = (batch: string, other: Partial<WriteStatement>, statement: typeof writeStatement) => {
    const fields = { ...ballot, digest: crypto.sha256(utf8(batch)), ...other };
    return { digest: fields.digest, signature: crypto.signer(signSeed)(statement(view.cluster, fields)) };
  };
  const writes = [signed("one", first, writeStatement), signed("another", second, secondStatement)] as const;
  return voteEvidenceText(genesis, chain, { ...ballot, replica, writes });
}
