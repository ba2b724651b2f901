/** Says in the user's words why the operating system, or the runtime, refused to read or write a file. */

const CAUSES: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file or folder",
  ENOTDIR: "a part of its path is a file, not a folder",
  EISDIR: "it is a folder, not a file",
  EACCES:
    "this user has no right to it or to a folder above it; run as the user that owns it, or give it to this one with chown",
  EPERM: "the system forbids it",
  EROFS: "its file system is mounted read-only",
  ENOSPC: "the disk is full",
  EDQUOT: "the disk quota is used up",
  EMFILE: "this process has too many open files; raise the limit with ulimit -n",
  ENFILE: "the system has too many open files",
  ENOMEM: "the system has too little memory",
  ELOOP: "its symbolic links form a loop",
  ENAMETOOLONG: "its path is too long",
  EIO: "the disk reports an error",
};

/** For example `(ENOSPC): the disk is full`, to follow words such as "cannot write FILE". */
export function systemCause(cause: unknown): string {
  const { code, message } = (cause ?? {}) as NodeJS.ErrnoException;
  return `(${code ?? "no code"}): ${CAUSES[code ?? ""] ?? message ?? String(cause)}`;
}
