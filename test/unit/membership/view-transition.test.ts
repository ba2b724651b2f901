/** A replica that knows a later view, but has not executed the end of its own (protocol section 7). */
import { expect, it } from "vitest";
import { encodeLink } from "../../../protocol/membership/view-chain.ts";
import { ViewTransition } from "../../../server/membership/view-transition.ts";
import { Views } from "../../../server/membership/views.ts";
import { FakeClock } from "../archive/fixture.ts";
import { crypto, Reconfigured } from "../protocol/view-fixture.ts";

const SECOND_US = 1_000_000;

it("a replica that is one view behind starts a state transfer if it cannot fetch its view's log within 10 s", async () => {
  const world = new Reconfigured();
  const { genesis } = world;
  const { link } = world.step(genesis, (view) => world.replacing(view, 0, 4), 100);
  const clock = new FakeClock();
  const views = new Views({ crypto, genesis, nowUs: () => clock.nowUs(), misbehaved: () => undefined });
  const followed: number[] = [];
  const endings: string[] = [];
  const transition = new ViewTransition(
    { views, cluster: { view: genesis }, executor: { view: genesis }, clock },
    {
      input: (input) => followed.push(input.link.instance),
      send: () => undefined,
      leave: ({ type }) => endings.push(type),
    },
  );
  transition.follow();
  await clock.run(60 * SECOND_US);
  expect(endings, "no timeout runs while no later view is known").toEqual([]);

  transition.receive(1, { type: "LINKS", view: 1, regency: 0, links: [encodeLink(link)] });
  expect({ newest: views.chain.newest.id, followed }).toEqual({ newest: 1, followed: [100] });
  await clock.run(9 * SECOND_US);
  expect(endings).toEqual([]);
  await clock.run(SECOND_US);
  expect(endings).toEqual(["transfer"]);
});
