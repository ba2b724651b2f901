/** In the tests of execution, every hit of a cache is computed again and compared. */
import { beforeEach, expect } from "vitest";
import { setMemosVerified } from "../support/verified-memos.ts";

/** These repeat one write up to a limit, and verifying would multiply their time. */
const BULK = /\/(added-clients|bounds|history-limit|quotas|request-bounds)\.test\.ts$/;

const path = expect.getState().testPath ?? "";
const isVerified = path.includes("/test/unit/service/") && !BULK.test(path);
setMemosVerified(isVerified);
beforeEach(() => setMemosVerified(isVerified));
