/** Reading a connection's user from Linux's socket tables, as a little-endian machine prints them. */
import { expect, test } from "vitest";
import { type Connection, SocketOwners, socketOwnersFault } from "../../../platform/socket-owners.ts";

const [CLIENT, SERVER] = ["0100007F:C350", "0100007F:094B"];

function row(local: string, remote: string, { state = "01", uid = 1_000, inode = 4_711 } = {}): string {
  return `   7: ${local} ${remote} ${state} 00000000:00000000 00:00000000 00000000  ${uid}        0 ${inode} 1 00000000cb9e8884 20 0 0 10 -1\n`;
}

function connection(remoteAddress = "127.0.0.1", localAddress = "127.0.0.1"): Connection {
  const write = ((_: unknown, done: () => void) => done()) as Connection["write"];
  return { remoteAddress, remotePort: 50_000, localAddress, localPort: 2_379, write };
}

/** Each read of the IPv4 table gets the next text; the last one stays. IPv6 is off. */
function ownersIn(...tables: string[]): { owners: SocketOwners; reads: () => number } {
  let reads = 0;
  const owners = new SocketOwners(async (path) => {
    if (path.endsWith("6")) throw new Error("ENOENT");
    return tables[Math.min(reads++, tables.length - 1)] ?? "";
  });
  return { owners, reads: () => reads };
}

test.for([
  ["an established socket", row(CLIENT, SERVER), 1_000],
  ["an established socket of root", row(CLIENT, SERVER, { uid: 0 }), 0],
  ["a socket in TIME_WAIT", row(CLIENT, SERVER, { state: "06", uid: 0, inode: 0 }), null],
  ["a closed socket in FIN_WAIT2", row(CLIENT, SERVER, { state: "05", uid: 0, inode: 0 }), null],
  ["a half-closed socket in FIN_WAIT1", row(CLIENT, SERVER, { state: "04" }), 1_000],
  ["a half-closed socket in FIN_WAIT2", row(CLIENT, SERVER, { state: "05" }), 1_000],
  ["a later socket that is still connecting", row(CLIENT, SERVER, { state: "02" }), null],
  ["a socket that no process holds", row(CLIENT, SERVER, { uid: 0, inode: 0 }), null],
  ["a socket with the same port at another address", row("0200007F:C350", SERVER), null],
  ["a socket with the same port and another server", row(CLIENT, "0100007F:094C"), null],
  ["only the server's own socket, as for a remote peer", "", null],
] as const)("the user of a connection with %s", async ([, peer, uid]) => {
  const { owners } = ownersIn(row(SERVER, CLIENT, { uid: 7 }) + peer);
  expect(await owners.peerOf(connection())).toBe(uid);
});

test("an IPv6 address is found in its full form", async () => {
  const table = row("B80D0120000000000000000002000100:C350", "00000000000000000000000001000000:094B");
  expect(await new SocketOwners(async () => table).peerOf(connection("2001:db8::1:2", "::1"))).toBe(1_000);
});

test("a row that one read has skipped is found by the next", async () => {
  expect(await ownersIn("", row(CLIENT, SERVER)).owners.peerOf(connection())).toBe(1_000);
});

test("a socket that was closed while its row was printed is not root's", async () => {
  const [torn, closed] = [{ uid: 0 }, { uid: 0, inode: 0 }].map((rest) =>
    row(CLIENT, SERVER, { state: "05", ...rest }),
  );
  expect(await ownersIn(torn as string, closed as string).owners.peerOf(connection())).toBeNull();
});

test("connections that arrive together share a read, and a later one never uses it", async () => {
  const { owners, reads } = ownersIn(row(CLIENT, SERVER), row(CLIENT, SERVER, { uid: 2_000 }));
  const together = Array.from({ length: 100 }, () => owners.peerOf(connection()));
  await Promise.resolve();
  expect(reads()).toBe(1);
  expect(await owners.peerOf(connection())).toBe(2_000);
  expect([new Set(await Promise.all(together)), reads()]).toEqual([new Set([1_000]), 2]);
});

test.for([
  ["an ordinary user in a user namespace", 1_000, "0 100000 65536", null],
  ["nobody outside a user namespace", 65_534, "0 0 4294967295", null],
  ["nobody in a user namespace", 65_534, "0 100000 65536", expect.stringContaining("also have uid 65534")],
] as const)("whether the tables tell %s from other users", ([, uid, map, fault]) => {
  expect(socketOwnersFault(uid, (path) => (path.endsWith("uid_map") ? map : "65534\n"))).toEqual(fault);
});

test("tables that a sandbox hides are a fault", () => {
  const hidden = (): never => {
    throw new Error("EACCES");
  };
  expect(socketOwnersFault(0, hidden)).toContain("cannot be read");
});
