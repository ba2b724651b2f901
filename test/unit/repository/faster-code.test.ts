import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { withConstants, withPlainMembers } from "../../../build/faster-code.ts";

describe("the build's JavaScript optimisations", () => {
  it("replace #private members with plain properties, but not strings or comments that look like them", () => {
    const source = `class A { #a = "#a"; /* #a */ #b() { return \`#b \${this.#a}\`; } c() { return this.#b() + /#c/.source; } } new A().c()`;
    const changed = withPlainMembers(source);
    expect(changed.match(/#\w/g)).toEqual(["#a", "#a", "#b", "#c"]);
    expect(runInNewContext(changed)).toBe("#b #a#c");
  });

  it("keep a class's private members distinct from those of its base class", () => {
    const source = `class A { #x = 1; a() { return this.#x; } }
      class B extends A { #x = 2; b() { return this.#x; } }
      const b = new B(); b.a() + "," + b.b()`;
    expect(runInNewContext(withPlainMembers(source))).toBe("1,2");
  });

  it("keeps the result of a check for a private member", () => {
    const source = "class A { #a; static has(o) { return #a in o; } } [A.has(new A()), A.has({})].join()";
    expect(runInNewContext(withPlainMembers(source))).toBe("true,false");
  });

  it("turn a getter that only returns a private field into that field", () => {
    const source =
      "class A { #n = 1; get count() { return this.#n; } add() { this.#n++; } } const a = new A(); a.add(); a.count";
    const changed = withPlainMembers(source);
    expect(changed).not.toContain("get ");
    expect(runInNewContext(changed)).toBe(2);
  });

  it.each([
    ["computes its value", "class A { #n = 1; get x() { return this.#n + 1; } } new A().x"],
    [
      "has a setter",
      "class A { #n = 0; get x() { return this.#n; } set x(n) { this.#n = 2 * n; } } a = new A(); a.x = 1; a.x",
    ],
    ["returns another getter", "class A { get #n() { return 2; } get x() { return this.#n; } } new A().x"],
    [
      "shares its field with another getter",
      "class A { #n = 1; get x() { return this.#n; } get y() { return this.#n; } } a = new A(); a.x + a.y",
    ],
    [
      "overrides an inherited getter",
      "class A { get x() { return 1; } } class B extends A { #n = 2; get x() { return this.#n; } } new B().x",
    ],
  ])("keep a getter that %s", (_, source) => {
    const changed = withPlainMembers(source);
    expect(changed).toContain("get x()");
    expect(runInNewContext(changed)).toBe(2);
  });

  it("turn variables that are never reassigned into constants", () => {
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
  ])("do not turn `var a` into a constant if a function reassigns it with `%s`", (change) => {
    expect(withConstants(`var a = 1; function f(b) { ${change} }`)).toMatch(/^var a = 1;/);
  });
});
