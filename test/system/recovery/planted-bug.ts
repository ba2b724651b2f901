/**
 * Plants two bugs in the execution of this process. A command that contains "poison" throws after it has changed the
 * state. With FORKS set, one that contains "fork-a" writes "fork-b" instead, with the same revision and result.
 */
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { KvService } from "../../../server/service/kv-service.ts";

const { execute } = KvService.prototype;
KvService.prototype.execute = function (command, context) {
  const text = latin1(command);
  const result = execute.call(this, process.env.FORKS ? bytesOf(text.replace("fork-a", "fork-b")) : command, context);
  if (text.includes("poison")) throw new TypeError("a bug in execution");
  return result;
};
