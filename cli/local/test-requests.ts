/** What `quorate/testing` asks of its child process, which answers each request, in order. */
import type { ErrorCode } from "../../protocol/base/errors.ts";

export type TestRequest =
  | { readonly type: "create"; readonly replicas: number; readonly clients: string }
  | { readonly type: "found"; readonly parties: readonly string[]; readonly clients: string }
  | { readonly type: "start" | "stop"; readonly id: number };

export type TestAnswer = { readonly directory: string } | { readonly code: ErrorCode; readonly message: string };
