/** Every duration on the command line takes the same forms. The options are found in the program itself. */
import { type Command, InvalidArgumentError } from "commander";
import { expect, test } from "vitest";
import { parseDurationMs, parseTtl } from "../../../../cli/input/durations.ts";
import { buildProgram } from "../../../../cli/program.ts";
import { allCommands } from "../../../support/all-commands.ts";
import { testIo } from "../streams.ts";

interface Input {
  readonly name: string;
  readonly usage: string;
  readonly description: string;
  readonly parse: (text: string) => unknown;
}

/** The options with a value and the arguments of a command and all below it. */
function inputsOf(command: Command, path: string): Input[] {
  const own = [...command.options.filter((option) => !option.isBoolean()), ...command.registeredArguments];
  return [
    ...own.map((each) => ({
      name: `${path} ${"flags" in each ? each.long : each.name()}`,
      usage: "flags" in each ? each.flags : `<${each.name()}>`,
      description: each.description,
      parse: (text: string) => each.parseArg?.(text, undefined),
    })),
    ...command.commands.flatMap((each) => inputsOf(each, `${path} ${each.name()}`)),
  ];
}

const inputs = inputsOf(
  buildProgram(testIo(), () => undefined, allCommands),
  "kv",
);
const isDuration = ({ usage }: Input): boolean => /[<[]duration[>\]]/.test(usage);
const durations = inputs.filter(isDuration);

test("every option that speaks of a length of time is declared as a duration", () => {
  const byName = /\b(?:ms|s|seconds|minutes|hours|days|ttl|timeout|wait|every|interval|age|expires|delay|period)\b/;
  const byText = /\b(?:how long|how often|(?:milli)?seconds|minutes|hours|days|duration|interval)\b/;
  const others = inputs.filter((each) => byName.test(each.usage) || byText.test(each.description));
  expect(others.filter((each) => !isDuration(each) && !/^--(?:no-|keep-ttl)/.test(each.usage))).toEqual([]);
  expect(durations.length).toBeGreaterThan(50);
});

test("every duration takes all units, fractions and sums", () => {
  for (const { name, parse } of durations)
    for (const text of ["60s", "60000ms", "0.5m30s", "0h1m", "0y0w0d1m", " 1m "])
      expect(parse(text), `${name} ${text}`).toBe(parse("1m"));
});

test("a bare number means seconds, except in kv bench --timeline, where it means milliseconds", () => {
  for (const { name, parse } of durations)
    expect(parse("60"), name).toBe(parse(name === "kv bench --timeline" ? "60ms" : "60s"));
});

test("every duration refuses the same malformed texts, with the same advice", () => {
  for (const { name, parse } of durations)
    for (const text of ["", "s", "-3s", "3 s", "3S", "1M", "1e3s", "3s5", "1.s", "١s", "Infinitys"])
      expect(() => parse(text), `${name} ${text}`).toThrow("Expected a duration such as");
});

test.each([
  ["kv --timeout", "30", 30_000],
  ["kv --timeout", "1.5s", 1_500],
  ["kv --timeout", "2d", 172_800_000],
  ["kv put --ttl", "60", 60],
  ["kv put --ttl", "1.1h", 3_960],
  ["kv put --valid-for", "2w", 1_209_600_000],
  ["kv lease grant duration", "1h30m", 5_400],
  ["kv lock --wait", "0", 0],
  ["kv status --wait", "0", 0],
  ["kv retention set --seconds", "7d", 604_800],
  ["kv retention set --seconds", "9007199254740991", Number.MAX_SAFE_INTEGER],
  ["kv client grant --expires", "1y", 31_536_000_000],
  ["kv bench --seconds", "2.5", 2.5],
  ["kv bench --warmup", "0", 0],
  ["kv bench --timeline", "250", 250],
  ["kv mirror --every", "1m", 60],
])("%s %s is %d in the option's own unit", (name, text, amount) => {
  expect(durations.find((each) => each.name === name)?.parse(text)).toBe(amount);
});

test("a duration outside of its range is refused, and so is a TTL that would be rounded", () => {
  for (const text of ["0", "0s", "0.1ms", "8d", "9".repeat(400)])
    expect(() => parseDurationMs(text), text).toThrow(new InvalidArgumentError("It must be from 1ms to 7d."));
  expect(() => parseTtl("4")).toThrow("It must be from 5s");
  expect(() => parseTtl("5001ms")).toThrow("It must be whole seconds.");
});
