/** The backlog of a link (protocol section 2), on a socket whose writes the test completes by hand. */
import { Writable } from "node:stream";
import { describe, expect, it } from "vitest";
import { SocketWriter } from "../../../../server/network/links/socket-writer.ts";

function stalledSocket(highWaterMark = 16 * 1024) {
  const [sent, written]: [Buffer[], Buffer[]] = [[], []];
  const pending: (() => void)[] = [];
  const writer = new SocketWriter(
    new Writable({
      highWaterMark,
      write(chunk: Buffer, _, done) {
        written.push(chunk);
        pending.push(done);
      },
    }),
  );
  /** Each frame is a slice of another 8 KiB buffer, as in a busy process. */
  const send = (count: number, bytes: number): void => {
    for (let at = 0; at < count; at++) {
      const frame = Buffer.alloc(Math.max(bytes, 8 * 1024)).subarray(0, bytes);
      frame.writeUInt32BE(sent.push(frame));
      writer.write([frame]);
    }
  };
  const read = (count = Number.POSITIVE_INFINITY): void => {
    for (let at = 0; at < count && pending.length > 0; at++) pending.shift()?.();
  };
  return { writer, sent, written, send, read };
}

describe("a link whose peer stops reading", () => {
  it("holds little more memory than the bytes that count towards its limit", () => {
    const { writer, written, send, read } = stalledSocket();
    send(1, 100_000);
    send(2_048, 50);
    expect(writer.unsentBytes).toBe(202_400);
    read();
    expect(written.reduce((sum, { buffer }) => sum + buffer.byteLength, 0)).toBe(202_400);
  });

  it.each([16_384, 65_536, 10_000_000])(
    "sends all frames in order as the peer resumes (high-water mark %i)",
    (mark) => {
      const { writer, sent, written, send, read } = stalledSocket(mark);
      for (let round = 0; round < 4; round++) {
        send(300, 1_000);
        read(40);
      }
      read();
      expect(writer.unsentBytes).toBe(0);
      expect(Buffer.concat(written).equals(Buffer.concat(sent))).toBe(true);
    },
  );
});
