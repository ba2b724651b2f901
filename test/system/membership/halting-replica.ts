/**
 * `kv-server` with a deterministic bug: it cannot execute a command that contains "poison". The argument is its
 * node.yaml.
 */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { serve } from "../../../server/library.ts";
import { KvService, kvService } from "../../../server/service/kv-service.ts";

const { execute } = KvService.prototype;
KvService.prototype.execute = function (command, context) {
  if (latin1(command).includes("poison")) throw new TypeError("a bug in execution");
  return execute.call(this, command, context);
};
process.exit(await serve({ config: process.argv[2] ?? "", service: kvService }));
