/** Explains in plain words why the operating system, or the runtime, refused to read or write a file. */

const CAUSES: Readonly<Record<string, string>> = {
  ENOENT: "no such file or directory",
  ENOTDIR: "a part of its path is a file, not a directory",
  EISDIR: "it is a directory, not a file",
  EACCES: "permission denied for it or a parent directory; run as its owner, or change the owner with chown",
  EPERM: "operation not permitted",
  EROFS: "its file system is mounted read-only",
  ENOSPC: "the disk is full",
  EDQUOT: "the disk quota is exceeded",
  EFBIG: "the file has reached the size limit of this process or its file system",
  EMFILE: "this process has too many open files; raise the limit with ulimit -n",
  ENFILE: "the system has too many open files",
  ENOMEM: "the system is out of memory",
  ELOOP: "its symbolic links form a loop",
  ENAMETOOLONG: "its path is too long",
  EIO: "the disk reported an I/O error",
};

/** For example `(ENOSPC): the disk is full`, to follow words such as "cannot write FILE". */
export function systemCause(cause: unknown): string {
  const { code, message } = (cause ?? {}) as NodeJS.ErrnoException;
  return `(${code ?? "no code"}): ${CAUSES[code ?? ""] ?? message ?? String(cause)}`;
}
