/** The alarm CUT_OFF. The replica is member 3 of four, and member 0 leads. */
import { expect, test } from "vitest";
import { Contact } from "../../../server/health/contact.ts";

const ALL = [0, 1, 2];

function watched(rotation = 0) {
  const lines: string[] = [];
  const say = (_detail: object, message: string): void => void lines.push(message);
  const contact = new Contact({ info: say, warn: say, error: say });
  const at = { view: { n: 4, quorum: 3, rotation }, leader: 0, decided: 0 };
  /** Returns the alarm's text at the end. */
  const pass = (seconds: number, { hears = ALL, connected = ALL, deciding = false } = {}): string | null => {
    for (let tick = 0; tick < 2 * seconds; tick++) {
      for (const id of hears) contact.heard(id);
      if (deciding) at.decided++;
      contact.check({ peers: ALL.map((id) => ({ id, connected: connected.includes(id) })), ...at }, 0);
    }
    return contact.alarm?.detail ?? null;
  };
  pass(1);
  return { contact, at, lines, pass };
}

test("a replica that hears no peer raises the CUT_OFF alarm after 5 s, until it hears them again", () => {
  const { pass, lines } = watched();
  expect(pass(4, { hears: [] })).toBeNull();
  expect(pass(1, { hears: [] })).toContain("has lost contact with replicas 0, 1, 2");
  expect(pass(60, { hears: [], connected: [] })).not.toBeNull();
  expect(pass(0.5)).toBeNull();
  expect(lines).toHaveLength(2);
});

test("a flapping link raises the CUT_OFF alarm at its second outage, until it has been stable for 15 s", () => {
  const { pass, lines } = watched();
  expect([pass(3, { hears: [] }), pass(2)]).toEqual([null, null]);
  for (let flap = 0; flap < 10; flap++) {
    expect(pass(3, { hears: [] })).toContain("keeps losing contact");
    expect(pass(2)).not.toBeNull();
  }
  expect([pass(13), pass(1)]).toEqual([expect.any(String), null]);
  expect(lines).toHaveLength(2);
});

test("short link outages that are far apart do not raise the CUT_OFF alarm", () => {
  const { pass, lines } = watched();
  for (let outage = 0; outage < 5; outage++) {
    pass(3, { hears: [] });
    pass(20);
  }
  expect(lines).toEqual([]);
});

test("a replica that does not hear the leader raises the CUT_OFF alarm only while the others keep deciding", () => {
  const { pass } = watched();
  expect(pass(60, { hears: [1, 2] })).toBeNull();
  expect(pass(4, { hears: [1, 2], connected: [1, 2], deciding: true })).toContain("the leader, replica 0");
  expect(pass(16, { hears: [1, 2] })).toBeNull();
});

test("a silent follower, a replaced leader or a silent rotating leader does not raise the CUT_OFF alarm", () => {
  expect(watched().pass(60, { hears: [0, 1], deciding: true })).toBeNull();
  expect(watched(100).pass(60, { hears: [1, 2], deciding: true })).toBeNull();
  const { pass, at, lines } = watched();
  pass(10, { hears: [1, 2] });
  at.leader = 1;
  pass(60, { hears: [1, 2], deciding: true });
  expect(lines).toEqual([]);
});

test("a replica does not raise the CUT_OFF alarm because its peers are stopped, even if no quorum is left", () => {
  expect(watched().pass(60, { hears: [], connected: [] })).toBeNull();
});

test("the CUT_OFF alarm clears when the replica is no longer expected to vote", () => {
  const { contact, pass } = watched();
  pass(10, { hears: [] });
  contact.check(null, 0);
  expect(pass(1, { hears: [] })).toBeNull();
});
