/** The option `--receipt` of writes. What takes the receipt is loaded only if the option is given. */

import { Option } from "commander";
import { withKv } from "../cluster/session.ts";
import type { Command } from "../input/command.ts";
import { globalsOf } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";
import type { ReceiptedWrite } from "./taking.ts";

export interface ReceiptOption {
  readonly receipt?: string;
}

export const RECEIPT_NOTE =
  "--receipt checks FILE before the write. If only the receipt fails, the write's result is printed and the exit code is 3.";

export function receiptOption(): Option {
  return new Option("--receipt <file>", "save a receipt for this write, which can be checked with kv verify");
}

export async function writeWithReceipt<T>(io: Io, command: Command, steps: ReceiptedWrite<T>): Promise<void> {
  const globals = globalsOf(command);
  const { receipt } = command.opts<ReceiptOption>();
  if (receipt === undefined) return await steps.report(await withKv(globals, io, steps.write));
  const { writeAndTake } = await import("./taking.ts");
  await writeAndTake(globals, io, receipt, steps);
}
