/**
 * Makes the code under test about as fast in vitest as in the build. Vitest keeps the exports of a module as getters in
 * a hash table, and looks there at every use of an import. Once the module has run, this plugin turns the getters into
 * plain properties.
 */
import type { Plugin } from "vitest/config";

/** V8 gives an object a fixed layout when it serves as a prototype in a `for in` loop. */
const EPILOGUE = `
for (const [name, value] of Object.entries(__vite_ssr_exports__)) {
  if (value !== undefined) Object.defineProperty(__vite_ssr_exports__, name, { value, writable: true });
}
for (const _ in Object.create(__vite_ssr_exports__));
`;

export const plainExports: Plugin = {
  name: "plain exports",
  enforce: "post",
  transform(code, id) {
    const isConstant = id.endsWith(".ts") && !/^export (?:let|var) /m.test(code);
    return isConstant ? { code: code + EPILOGUE, map: null } : null;
  },
};
