/** `kv-server --config FILE` with the bugs of planted-bug.ts. */
import "./planted-bug.ts";
import { serve } from "../../../server/library.ts";
import { kvService } from "../../../server/service/kv-service.ts";

process.exit(await serve({ config: process.argv[3] ?? "", service: kvService }));
