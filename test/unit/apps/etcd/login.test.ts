/** A password that changes while the API server runs. */
import { expect, onTestFinished, test, vi } from "vitest";
import { followPassword, Login } from "../../../../apps/etcd/login.ts";

test("a changed or unreadable password ends the old one and its token, and is reported once", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [first, second] = [
    { name: "root", password: "first" },
    { name: "root", password: "second" },
  ];
  let read = () => first;
  const login = new Login(first);
  const changes: string[] = [];
  const stop = followPassword(
    login,
    () => read(),
    (text) => changes.push(text),
  );
  const token = login.authenticate(first);
  vi.advanceTimersByTime(3_000);
  login.check(token);
  read = () => second;
  vi.advanceTimersByTime(3_000);
  expect(() => login.check(token)).toThrow();
  expect(() => login.authenticate(first)).toThrow();
  login.check(login.authenticate(second));
  read = () => {
    throw new Error("no file");
  };
  vi.advanceTimersByTime(3_000);
  expect(() => login.authenticate(second)).toThrow();
  expect(changes).toEqual([expect.stringContaining("has changed"), "nobody can log in: no file"]);
  stop();
});
