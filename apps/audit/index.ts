/** The auditor: writes an archive of the history, replays it, and checks signed notes against it. */
export { rivalLink } from "../../server/snapshot/standing.ts";
export { charterIn, lackingFile } from "./first-state.ts";
export { logName, logNumbers, ORIGIN_FILE, OTHER_HISTORY_FILE, tailOf } from "./folder.ts";
export { type Judgement, NoteJudge } from "./note-judge.ts";
export type { Audited, AuditedChange, AuditedClient, AuditedStatement, Replay } from "./replay.ts";
export { type Archive, type Finding, type Moment, type Stretch, type Visitor, viewsOf, walk } from "./walk.ts";
export { ArchiveWriter, type OtherHistory } from "./writer.ts";
