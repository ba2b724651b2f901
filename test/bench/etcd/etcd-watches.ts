/**
 * A process with watches of all keys over etcd's gRPC interface, each with a call of its own. It only counts their
 * events. So the load in another process does not delay them.
 *
 *   etcd-watches.ts COUNT URL...
 *
 * It prints the number of events that all watches together have got: first when all watches have begun, then after each
 * line of its input.
 */
import { createInterface } from "node:readline";
import { Client, type ClientDuplexStream, credentials } from "@grpc/grpc-js";
import { loadDefinitions } from "../../../apps/etcd/definitions/load.ts";

interface Answer {
  readonly created: boolean;
  readonly events: readonly object[];
}

const definitions = loadDefinitions();
const [REQUEST, RESPONSE] = ["WatchRequest", "WatchResponse"].map((name) => definitions.lookupType(name)) as [
  ReturnType<typeof definitions.lookupType>,
  ReturnType<typeof definitions.lookupType>,
];
const ALL_KEYS = { key: Buffer.alloc(1), range_end: Buffer.alloc(1) };
let counted = 0;

function watch(url: string): Promise<void> {
  const client = new Client(new URL(url).host, credentials.createInsecure());
  const call: ClientDuplexStream<object, Answer> = client.makeBidiStreamRequest(
    "/etcdserverpb.Watch/Watch",
    (message: object) => REQUEST.encode(message).finish() as Buffer,
    (bytes: Buffer) => RESPONSE.decode(bytes) as unknown as Answer,
  );
  return new Promise((resolve, reject) => {
    call.on("error", reject);
    call.on("data", ({ created, events }: Answer) => {
      if (created) resolve();
      counted += events.length;
    });
    call.write({ create_request: ALL_KEYS });
  });
}

const [count = "", ...urls] = process.argv.slice(2);
await Promise.all(Array.from({ length: Number(count) }, (_, at) => watch(urls[at % urls.length] as string)));
console.log(counted);
createInterface({ input: process.stdin })
  .on("line", () => console.log(counted))
  .on("close", () => process.exit(0));
