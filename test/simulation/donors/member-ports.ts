/** Stands in for `askMember`: the routes below /snapshot/ of simulated replicas, with its timeouts and progress. */
import type { askMember, MemberBytes } from "../../../admin/members/member-ports.ts";
import { fromHex, latin1 } from "../../../protocol/base/bytes.ts";
import { encodeMessage, type Message } from "../../../protocol/ordering/messages.ts";
import type { SnapshotSource } from "../../../server/snapshot/access.ts";
import type { World } from "../world.ts";
import type { Line } from "./line.ts";

const PIECE_US = 1_000_000;
const NOT_OFFERED: MemberBytes = { problem: "HTTP 404", status: 404, tried: "HTTP 404" };
const failure = (problem: string): MemberBytes => ({ problem, tried: problem });

export interface Behaviour {
  /** What the save gets instead of a member's answer; null if the request fails. */
  readonly rewrite?: (member: number, message: Message) => Message | null;
  /** The answer's bytes arrive evenly over this time. If it is infinite, none does. */
  readonly delayUs?: (member: number, message: Message) => number;
  /** Until then, no byte of the answer arrives. */
  readonly latencyUs?: (member: number, message: Message) => number;
  /** If given, it delivers each answer after the delay. */
  readonly line?: Line | undefined;
  /**
   * While the cluster moves, the members take the requested checkpoint at different instances, as older releases do.
   */
  readonly staggered?: boolean;
}

export function simulatedPorts(world: World, behaviour: Behaviour): typeof askMember {
  const { rewrite = (_, message) => message, delayUs = () => 20_000, line, staggered } = behaviour;
  const { scheduler } = world;
  const decidedBefore = world.decided;
  const connections = new Map<string, object>();

  const read = async (id: number, source: SnapshotSource, url: URL): Promise<Message | null> => {
    const number = (name: string): number => Number(url.searchParams.get(name));
    const at = { instance: number("instance"), root: latin1(fromHex(url.searchParams.get("root") ?? "")) };
    // A liar can replace an empty answer by its own.
    const empty = { view: 0, regency: 0, ...at };
    switch (url.pathname) {
      case "/snapshot/offer": {
        const from = number("fresh");
        return source.offer(from > 0 && staggered && world.decided > decidedBefore ? from + id : from);
      }
      case "/snapshot/manifest":
        return (await source.manifest(at)) ?? { ...empty, type: "MANIFEST", manifest: new Uint8Array() };
      case "/snapshot/chunk": {
        const index = number("index");
        return (await source.chunk(at, index)) ?? { ...empty, type: "CHUNK", index, chunk: new Uint8Array() };
      }
      default:
        return source.history({ from: number("from"), to: number("to") });
    }
  };

  return ({ id }, path, options) =>
    new Promise((resolve) => {
      const { flow } = options;
      let isOver = false;
      let cancel = (): void => {};
      const end = (answer: MemberBytes): void => {
        isOver = true;
        cancel();
        resolve(answer);
      };
      if (flow) flow.signal.addEventListener("abort", () => end(failure("request was cancelled")));
      else scheduler.after(1_000 * options.timeoutMs, () => end(failure("no answer in time")));
      const onBytes = (bytes: number): void => flow?.onBytes(bytes);

      const serve = async (): Promise<void> => {
        await scheduler.sleep(1_000);
        const source = world.machines[id]?.replica?.snapshotSource;
        if (!source) return end(failure("not running"));
        const told = await read(id, source, new URL(path, "http://member"));
        const message = told && rewrite(id, told);
        if (!message) return end(told ? failure("not running") : NOT_OFFERED);
        const bytes = encodeMessage(message);
        if (behaviour.latencyUs) await scheduler.sleep(behaviour.latencyUs(id, message));
        const totalUs = delayUs(id, message);
        if (!Number.isFinite(totalUs)) return;
        for (let leftUs = totalUs; leftUs > 0 && !isOver; leftUs -= PIECE_US) {
          await scheduler.sleep(Math.min(leftUs, PIECE_US));
          if (leftUs > PIECE_US && !isOver) onBytes(Math.ceil((bytes.length * PIECE_US) / totalUs));
        }
        const done = (): void => end({ bytes, problem: null });
        if (!line || isOver) return done();
        const name = `${id} ${flow ? "flows" : "others"}`;
        if (!connections.has(name)) connections.set(name, {});
        cancel = line.send(connections.get(name), { leftBytes: bytes.length, onBytes, done });
      };
      serve().catch((error: unknown) => scheduler.fail(error));
    });
}
