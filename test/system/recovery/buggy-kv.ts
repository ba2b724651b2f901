/** `kv` with the bugs of planted-bug.ts. */
import "./planted-bug.ts";
import "../../../cli/main.ts";
