import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { withConstants, withPlainMembers } from "../../../build/faster-code.ts";

describe("the changes that make the programs faster", () => {
  it("replace private members, but not texts or comments that look like them", () => {
    const source = `class A { #a = "#a"; /* #a */ #b() { return \`#b \${this.#a}\`; } c() { return this.#b() + /#c/.source; } } new A().c()`;
    const changed = withPlainMembers(source);
    expect(changed.match(/#\w/g)).toEqual(["#a", "#a", "#b", "#c"]);
    expect(runInNewContext(changed)).toBe("#b #a#c");
  });

  it("keep the members of a class apart from those of its base class", () => {
    const source = `class A { #x = 1; a() { return this.#x; } }
      class B extends A { #x = 2; b() { return this.#x; } }
      const b = new B(); b.a() + "," + b.b()`;
    expect(runInNewContext(withPlainMembers(source))).toBe("1,2");
  });

  it("make constants of variables that nothing changes", () => {
    expect(withConstants("var a = {}, b, c = 1; a.c = c; a[c]++; let d = 1;")).toBe(
      "const a = {};var b;const c = 1; a.c = c; a[c]++; let d = 1;",
    );
  });

  it.each([
    "a = 2",
    "a ||= 2",
    "a++",
    "--a",
    "[a] = b",
    "({ x: [a = 1] } = b)",
    "({ a } = b)",
    "for (a of b);",
    "for (a in b);",
  ])("leave a variable as it is if a function contains %s", (change) => {
    expect(withConstants(`var a = 1; function f(b) { ${change} }`)).toMatch(/^var a = 1;/);
  });
});
