/**
 * Loads a module of Node.js on demand, also on the versions without `process.getBuiltinModule`: 21, and 22 before 22.3.
 */
import Module from "node:module";

export function loadBuiltin<T>(name: string): T {
  if (process.getBuiltinModule) return process.getBuiltinModule(name) as T;
  // Bundlers would try to resolve a direct call of `createRequire`.
  return Reflect.get(Module, "createRequire")(process.execPath)(name);
}
