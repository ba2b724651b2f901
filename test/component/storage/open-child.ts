/** Opens a directory in a separate process and prints the outcome. */
import { QuorateError } from "../../../protocol/base/errors.ts";
import { openStorage } from "../../../storage/directory/on-disk.ts";
import { FOUNDING } from "../../unit/storage/history.ts";

try {
  const storage = await openStorage({ directory: process.argv[2] ?? "", founding: FOUNDING });
  console.log(JSON.stringify({ repairs: storage.repairs, last: storage.journal.last }));
  await storage.close();
} catch (error) {
  console.log(JSON.stringify({ code: error instanceof QuorateError ? error.code : String(error) }));
}
