/**
 * Governance reads count no page from before what an earlier call has seen (protocol section 11, "The horizon of a
 * read").
 */
import { expect, test } from "vitest";
import type { MemberAnswer } from "../../../admin/members/member-requests.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { splitInstance, withInstance } from "../../../protocol/governance/reads.ts";
import { adding, id, Shared } from "../service/rules/fixture.ts";
import { type Answering, readsOf } from "./party-reads.ts";

type Answer = Extract<MemberAnswer, { problem: null }>;

const NEVER = new Promise<MemberAnswer>(() => undefined);

/** Reads the present state once, and returns the answers by path. */
async function answersOf(cluster: Shared): Promise<Map<string, Answer>> {
  const answers = new Map<string, Answer>();
  await readsOf(cluster, (_, path, answer) => answers.set(path, answer() as Answer).get(path) as Answer).reads.names();
  return answers;
}

const RENAMINGS = {
  administrators: (cluster: Shared, name: string) => cluster.name(id("app"), name),
  "its party": (cluster: Shared, name: string) => cluster.run("bob", { ...adding("bob", "app"), name }),
};

test.each(Object.entries(RENAMINGS))(
  "a name that %s changed and changed back is not shown again after a read has seen the reversal",
  async (_, rename) => {
    const cluster = new Shared();
    rename(cluster, "bob/a");
    const old = await answersOf(cluster);
    rename(cluster, "bob/b");
    const changed = await answersOf(cluster);
    rename(cluster, "bob/a");
    // Replica 0 lies. 1 has executed the reversal, 2 the change, and 3 neither until it is asked again.
    const asked = new Set<string>();
    let caughtUp = false;
    const first: Answering = (replica, path, answer) => {
      if (replica === 2) return NEVER;
      if (replica < 2) return answer();
      const isFirst = !asked.has(path);
      asked.add(path);
      if (isFirst) return old.get(path) as Answer;
      caughtUp = true;
      return answer();
    };
    const nameIn = async (answering: Answering) =>
      (await readsOf(cluster, answering).reads.names()).get(hex(id("app")));
    expect(await nameIn(first)).toBe("bob/a");
    const questions: string[] = [];
    const second: Answering = (replica, path, answer) => {
      if (replica === 1) return NEVER;
      questions.push(path);
      // Long enough for different pages to be settled, which the liar and replica 2 could confirm together.
      const lags = replica === 3 ? !caughtUp : questions.filter((each) => each === path).length < 40;
      return lags ? (changed.get(path) as Answer) : answer();
    };
    expect(await nameIn(second)).toBe("bob/a");
  },
);

test("a member that claims a far higher instance does not obstruct a read", async () => {
  const cluster = new Shared();
  const { reads } = readsOf(cluster, (replica, _, answer) => {
    const honest = answer() as Answer;
    return replica > 0 ? honest : { ...honest, body: withInstance(2 ** 50, splitInstance(honest.body).answer) };
  });
  expect((await reads.names()).get(hex(id("bob")))).toBe("bob");
});
