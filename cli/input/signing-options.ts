/** The options that say who signs a change, and when. */

export const ADMIN_KEY_OPTION = [
  "--admin-key <file...>",
  "administrators' key files, or public keys for ssh-agent or --sign-command (default: admin.key or admin.pub next to the cluster file)",
] as const;
export const SIGN_ONLY_OPTION = [
  "--sign-only <file>",
  "write the change to this file instead of applying it, so that other administrators can sign it with kv sign",
] as const;
