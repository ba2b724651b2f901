/** The blocks on resolving a request, ending a session, signals and pings. */
import { hex } from "../../protocol/base/bytes.ts";
import { encodeNotice, encodePong, encodeSignal, LINKS, type SignalName } from "../../protocol/gateway/capabilities.ts";
import { encodeResolve, SESSION_END } from "../../protocol/ordering/request.ts";
import { type Resolution, resolutionSchema } from "../../protocol/store/commands.ts";
import { explainVariants } from "./cbor-notation.ts";
import { request, session } from "./example.ts";
import { buildRequest, executeRequest, startExecutor } from "./example-replica.ts";
import { formatVectors, layout, table, u8, u32, u53 } from "./layouts.ts";

const RESOLUTION_MEANINGS: Readonly<Record<Resolution["type"], string>> = {
  replied: "The target was executed. `status` and `results` are the status and the whole result of its reply.",
  executed: "The target was executed, but its result is not available.",
  cancelled: "The target was not executed, and never will be.",
  unknown: "The target's session has expired, or the target is below `ackedBelow` or far above the window.",
};

const EXTENSION = "for an [extension](#extensions)";
const SIGNAL_MEANINGS: Readonly<Record<SignalName, readonly [answer: string, meaning: string]>> = {
  PING: ["PONG", "tests the connection"],
  BLIND_PING: ["PONG", "the same, from a client that cannot see a frame until all of it has arrived"],
  ASK_ADDRESSES: ["ADDRESSES", "asks for the [address list](#addresses)"],
  CAN_LARGE_VALUES: ["none", "no effect"],
  CAN_LARGE_ANSWERS: ["none", "no effect"],
  CAN_GCM: ["none", EXTENSION],
  ASK_LEADER: ["LEADER", EXTENSION],
  ASK_CAPABILITIES: ["CAPABILITIES", EXTENSION],
};

const NOTICED_BYTES = 65_536;

function runResolves(): Record<string, Uint8Array> {
  const executor = startExecutor();
  executeRequest(executor, request);
  const targets = { "the put": 1, "request 2": 2, "the end": SESSION_END };
  const vectors = Object.entries(targets).flatMap(([name, sequence], index) => {
    const resolve = buildRequest("resolve", 3 + index, encodeResolve({ session, sequence }));
    return [
      [`resolve ${name}: request`, resolve],
      [`resolve ${name}: result`, executeRequest(executor, resolve)],
    ];
  });
  return Object.fromEntries(vectors);
}

export function describeSessions(): Record<string, string> {
  const pong = encodePong("PING", true);
  const notice = encodeNotice(NOTICED_BYTES);
  return {
    resolve: layout(
      [u53(session, "the target's session number"), u53(1, "the target's sequence number")],
      encodeResolve({ session, sequence: 1 }),
    ),
    resolutions: explainVariants(resolutionSchema, RESOLUTION_MEANINGS),
    signals: table(
      ["signal", "whole frame", "answer", "meaning"],
      Object.entries(SIGNAL_MEANINGS).map(([name, row]) => [
        name,
        `\`${hex(encodeSignal(name as SignalName))}\``,
        ...row,
      ]),
    ),
    PONG: layout(
      [
        u8(LINKS),
        u32(0xffff_fffa, "the number of the PING or BLIND_PING"),
        u8(1),
        u32(1),
        u8(1, "1 if the replica answers reads and is connected to a quorum, otherwise 0"),
      ],
      pong,
    ),
    NOTICE: layout(
      [
        u8(LINKS),
        u32(0xffff_fff8, "`fffffff8`"),
        u8(1),
        u32(4),
        u32(NOTICED_BYTES, "the size of the next frame, or 0 as a keepalive"),
      ],
      notice,
    ),
    "session vectors": formatVectors({ ...runResolves(), PONG: pong, [`NOTICE of ${NOTICED_BYTES} bytes`]: notice }),
  };
}
