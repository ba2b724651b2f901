/** Finds out which ports of a cluster are taken on this machine, before any replica is started. */
import { createServer } from "node:net";
import type { Member } from "../../protocol/ordering/view.ts";
import type { Address } from "../input/hosts.ts";

export function addressesOf(members: readonly Omit<Member, "signKey" | "boxKey">[]): Address[] {
  return members.flatMap(({ host, clientPort, peerPort, adminPort }) =>
    [clientPort, peerPort, adminPort].map((port) => ({ host, port })),
  );
}

/** `code` is the errno code of the failed bind. Null if all addresses are free. */
export async function firstTaken(addresses: readonly Address[]): Promise<(Address & { code: string }) | null> {
  for (const address of addresses) {
    const code = await bindCode(address);
    if (code !== null) return { ...address, code };
  }
  return null;
}

function bindCode({ host, port }: Address): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? "UNKNOWN"));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(null)));
  });
}
