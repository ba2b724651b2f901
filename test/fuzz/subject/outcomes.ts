/** One word for how a request ended, by which a run counts what it reached. */
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { decodeAdministrationResult } from "../../../protocol/ordering/administration.ts";
import { decodeSignAnswer } from "../../../protocol/proofs/sign.ts";
import { decodeResolution, decodeResults } from "../../../protocol/store/commands.ts";
import { decodeStoreResult } from "../../../protocol/store/store-commands.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";

/** That of the first command. @throws Malformed if a client could not decode it */
export function outcomeOfAnswer(answer: Uint8Array | string): string {
  if (typeof answer === "string") return answer;
  const first = decodeResults(answer)[0] as Uint8Array;
  const result = decoded(() => decodeStoreResult(first));
  if (isRejection(result)) return decodeSignAnswer(first).type;
  return result.type === "refused" ? result.code : result.type;
}

export function outcomeOfReply({ request, status, result }: OrderedReply): string {
  if (status === "REFUSED" && result) return Buffer.from(result).toString();
  if (status !== "OK" || !result) return status;
  if (request.kind === "resolve") return `resolved as ${decodeResolution(result).type}`;
  return request.kind === "administer"
    ? `statement ${decodeAdministrationResult(result).type}`
    : outcomeOfAnswer(result);
}
