/** Parses the definitions of etcd's services. Fields keep etcd's names, and 64-bit numbers become `Long` objects. */
import Long from "long";
import protobuf from "protobufjs";
import { ADMINISTRATION, ELECTIONS, HEALTH, LOCKS } from "./services.ts";
import { KEY_VALUE, STORE } from "./store.ts";

// Without this, numbers above 2^53, such as lease ids, would lose precision.
protobuf.util.Long = Long;
protobuf.configure();

/** All definitions share one `Root`, because they refer to each other. */
export function loadDefinitions(): protobuf.Root {
  const root = new protobuf.Root();
  for (const text of [KEY_VALUE, STORE, ADMINISTRATION, LOCKS, ELECTIONS, HEALTH]) {
    protobuf.parse(text, root, { keepCase: true });
  }
  root.resolveAll();
  return root;
}

export function typesOf(method: protobuf.Method): {
  readonly request: protobuf.Type;
  readonly response: protobuf.Type;
} {
  const { resolvedRequestType, resolvedResponseType } = method.resolve() as protobuf.Method;
  return { request: resolvedRequestType as protobuf.Type, response: resolvedResponseType as protobuf.Type };
}
