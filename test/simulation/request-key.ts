import { type Digest, latin1 } from "../../protocol/base/bytes.ts";
import { Writer } from "../../protocol/base/layout.ts";

/** The `key` of a request with this client, session and sequence. */
export function requestKey(client: Digest, session: number, sequence: number): string {
  return latin1(new Writer(48).rawLatin1(client).u53(session).u53(sequence).view());
}
