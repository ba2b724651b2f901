/** HTTP/2 frames written by hand, because no library sends what etcd's Go client 3.5.0 does. */
import type { Socket } from "node:net";

export const PREFACE: Buffer = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
export const DATA = 0;
export const HEADERS = 1;
export const RST_STREAM = 3;
export const SETTINGS = 4;

/** `#initially=[http://etcd-0.example:2379;etcd-1:2379]`, as Go's Huffman coder writes it. */
export const OLD_AUTHORITY: readonly number[] = [
  ...Buffer.from("a8ffa35464987451ea0ffdce94d771860a9248b0172f91d35d05b8265d7feca9248b06e09975fffe7f", "hex"),
];

/** An HPACK string of at most 126 bytes. */
export function plain(text: string): number[] {
  return [text.length, ...Buffer.from(text)];
}

export function frameOf(type: number, flags: number, stream: number, payload: readonly number[]): Buffer {
  return Buffer.from([0, payload.length >> 8, payload.length & 0xff, type, flags, 0, 0, 0, stream, ...payload]);
}

/**
 * Makes two Range calls once the server's SETTINGS have arrived, as Go does. The second takes `:authority` from the
 * dynamic table. Resolves with the type of the frame that answers each: DATA or RST_STREAM.
 */
export function callTwice(socket: Socket, authority: readonly number[]): Promise<number[]> {
  const callOf = (stream: number, field: readonly number[]): Buffer[] => {
    const pseudo = [0x83, 0x86, 0x04, ...plain("/etcdserverpb.KV/Range"), ...field];
    const block = [...pseudo, 0, ...plain("content-type"), ...plain("application/grpc")];
    return [frameOf(HEADERS, 4, stream, block), frameOf(DATA, 1, stream, [0, 0, 0, 0, 3, 10, 1, 97])];
  };
  const calls = [...callOf(1, [0x41, ...authority]), ...callOf(3, [0xbe])];
  const answers = new Map<number, number>();
  let unread = Buffer.alloc(0);
  socket.write(Buffer.concat([PREFACE, frameOf(SETTINGS, 0, 0, [])]));
  return new Promise((resolve, reject) => {
    socket.on("error", reject).on("close", () => reject(new Error("the server closed the connection")));
    socket.on("data", (chunk: Buffer) => {
      unread = Buffer.concat([unread, chunk]);
      while (unread.length >= 9 && unread.length >= 9 + unread.readUIntBE(0, 3)) {
        const [type, stream] = [unread.readUInt8(3), unread.readUInt32BE(5)];
        if (type === SETTINGS && unread[4] === 0)
          socket.write(Buffer.concat([frameOf(SETTINGS, 1, 0, []), ...calls.splice(0)]));
        if ((type === DATA || type === RST_STREAM) && !answers.has(stream)) answers.set(stream, type);
        unread = unread.subarray(9 + unread.readUIntBE(0, 3));
      }
      if (answers.size === 2) resolve([...answers.values()]);
    });
  });
}
