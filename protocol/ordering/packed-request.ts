/**
 * Bounds the heap that waiting requests take (protocol section 8, "Memory"). A decoded command is an object of about
 * 100 bytes, however short it is, so a request can take 25 times its size. A *packed* request holds only its bytes, and
 * decodes its commands again when they are needed.
 */
import { decodeCommands, type Request } from "./request.ts";

export const COMMAND_HEAP_BYTES = 112;
/** A request with few commands, with its envelope and its entry in a queue. */
export const REQUEST_HEAP_BYTES = 1_536;
/** The decoded commands that a queue or batch may hold. Ordinary load stays below this, and is never decoded twice. */
const DECODED_COMMANDS_MAX = 32_768;
/** Packing fewer commands would save nothing. */
const PACKED_COMMANDS_MIN = 8;

/** The last request that was unpacked, so that a loop over its commands decodes them once. */
let unpacked: Pick<Request, "bytes" | "commands"> | null = null;

const ON_DEMAND: PropertyDescriptor = {
  enumerable: true,
  get(this: Request): readonly Uint8Array[] {
    if (unpacked?.bytes !== this.bytes) unpacked = { bytes: this.bytes, commands: decodeCommands(this.bytes) };
    return unpacked.commands;
  },
};

/**
 * Packs the request if its holder has too many commands with it. This changes the object itself, because several
 * holders may share it. Its content stays the same.
 */
export function packIfCrowded(request: Request, heldCommands: number): void {
  if (heldCommands <= DECODED_COMMANDS_MAX || request.commands.length < PACKED_COMMANDS_MIN) return;
  Object.defineProperty(request, "commands", ON_DEMAND);
}
