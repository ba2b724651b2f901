/** Three etcd members with default settings. Clients talk to the leader. */
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { Etcd3, type IOptions } from "etcd3";
import { prefixEnd } from "../../../protocol/base/bytes.ts";
import { HOST } from "../../support/ports.ts";
import type { Program } from "../../support/programs.ts";
import { type Clients, fetchJson, MARK, type Place, PREFIX, type System, WAIT_MS_MAX, waitFor } from "./system.ts";
import { runInParallel } from "./writes.ts";

const IDS = [0, 1, 2];
const RESTORED = 3;
const RANGE = { key: Buffer.from(PREFIX), range_end: Buffer.from(prefixEnd(PREFIX) ?? "") };
const PAGE_KEYS = 10_000;
/** More than etcd keeps in its Raft log. */
const LOG_ENTRIES = 16_000;

interface Answer {
  readonly header: { readonly member_id: string };
  readonly leader: string;
  readonly raftTerm: string;
  readonly members: readonly { readonly ID: string; readonly name: string }[];
}

/** Without retries and circuit breaker, which would hide failures. */
export function openClient(hosts: string): Etcd3 {
  const once = { execute: async (call: (context: object) => unknown) => call({}) };
  const faultHandling = { host: () => once, global: once } as unknown as NonNullable<IOptions["faultHandling"]>;
  const grpcOptions = {
    "grpc.enable_http_proxy": 0,
    "grpc.use_local_subchannel_pool": 1,
    "grpc.max_receive_message_length": -1,
  };
  return new Etcd3({ hosts, faultHandling, grpcOptions });
}

export async function listPages(client: Etcd3, range = RANGE): Promise<number> {
  let found = 0;
  for (let { key } = range, revision = 0; ;) {
    const { kvs, more, header } = await client.kv.range({ ...range, key, limit: PAGE_KEYS, revision });
    const last = kvs.at(-1);
    found += kvs.length;
    if (!more || !last) return found;
    revision ||= Number(header.revision);
    key = Buffer.concat([last.key, Buffer.alloc(1)]);
  }
}

/** `etcdctl` and `etcdutl` must be in the folder of `etcd`. */
export function etcdSystem(etcd: string, { folder, port, processes }: Place): System {
  let clusterState = "new";
  const url = (id: number): string => `http://${HOST}:${port + 10 * id}`;
  const peerUrl = (id: number): string => `http://${HOST}:${port + 10 * id + 1}`;
  const dataFolder = (id: number): string => join(folder, `m${id}`);
  const call = (id: number, path: string, body: object = {}, timeoutMs?: number): Promise<Partial<Answer>> =>
    fetchJson(`${url(id)}/v3/${path}`, body, timeoutMs);
  // A linearizable read.
  const isCurrent = async (id: number): Promise<boolean> =>
    "header" in (await call(id, "kv/range", { key: btoa(MARK) }, 1_000));
  const memberFlags = (id: number, data: string, ids: readonly number[]): string[] => [
    `--name=m${id}`,
    `--data-dir=${data}`,
    `--initial-advertise-peer-urls=${peerUrl(id)}`,
    `--initial-cluster=${ids.map((each) => `m${each}=${peerUrl(each)}`).join(",")}`,
  ];
  const serve = (id: number, flags: readonly string[]): Program =>
    processes.start(`member-${id}`, etcd, [
      ...flags,
      `--listen-client-urls=${url(id)}`,
      `--advertise-client-urls=${url(id)}`,
      `--listen-peer-urls=${peerUrl(id)}`,
    ]);

  async function findLeader(): ReturnType<System["findLeader"]> {
    const all = await Promise.all(IDS.map((id) => call(id, "maintenance/status")));
    const found = all.findIndex(({ header, leader }) => header && leader === header.member_id);
    return { leader: Math.max(0, found), term: Math.max(...all.map(({ raftTerm = 0 }) => Number(raftTerm))) };
  }

  async function connect(): Promise<Clients> {
    const { leader } = await findLeader();
    const [client, writer] = [openClient(url(leader)), openClient(url(leader))];
    const pair = (key: string, value: string): { key: Buffer; value: Buffer } => ({
      key: Buffer.from(key),
      value: Buffer.from(value),
    });
    const mark = async (): Promise<string> => (await writer.kv.put(pair(MARK, ""))).header.revision;
    const count = async (): Promise<number> => Number((await client.kv.range({ ...RANGE, count_only: true })).count);
    const isEmpty = async (): Promise<boolean> => (await count().catch(() => null)) === 0;
    return {
      put: (key, value) => writer.kv.put(pair(key, value)),
      putAll: (pairs) => client.kv.txn({ success: pairs.map((each) => ({ request_put: pair(...each) })) }),
      // Pushes the large transactions out of the Raft log, which etcd would send in place of a snapshot.
      finishLoad: () => runInParallel({ count: LOG_ENTRIES, width: 200 }, mark),
      // After a large snapshot, a member of an idle cluster serves only after the next write.
      nudge: () => mark().catch(() => null),
      count,
      list: () => listPages(client),
      // etcd may time out, and delete the keys anyway.
      deleteAll: () => client.kv.deleteRange(RANGE).catch(() => waitFor("the deletion", isEmpty)),
      async compact() {
        await client.kv.compact({ revision: await mark(), physical: true });
        for (const id of IDS) await call(id, "maintenance/defragment", {}, WAIT_MS_MAX);
      },
      close: async () => [client.close(), writer.close()],
    };
  }

  return {
    ids: IDS,
    dataFolder,
    isCurrent,
    findLeader,
    connect,
    create: async () => {},
    isQuiet: async () => true,
    start: (id) => serve(id, [...memberFlags(id, dataFolder(id), IDS), `--initial-cluster-state=${clusterState}`]),
    async wipe(id) {
      await rm(dataFolder(id), { recursive: true });
      const { leader } = await findLeader();
      const change = (verb: string, body: object): Promise<void> =>
        waitFor(`member ${verb}`, async () => "header" in (await call(leader, `cluster/member/${verb}`, body)));
      const { members } = await call(leader, "cluster/member/list");
      await change("remove", { ID: members?.find(({ name }) => name === `m${id}`)?.ID });
      await change("add", { peerURLs: [peerUrl(id)] });
      for (const other of IDS) if (other !== id) await waitFor("the new membership", () => isCurrent(other));
      clusterState = "existing";
    },
    backUp: (file) =>
      processes.run(join(dirname(etcd), "etcdctl"), [`--endpoints=${url(0)}`, "snapshot", "save", file]),
    async restore(file, to) {
      const flags = memberFlags(RESTORED, to, [RESTORED]);
      await processes.run(join(dirname(etcd), "etcdutl"), ["snapshot", "restore", file, ...flags]);
      const server = serve(RESTORED, flags);
      await waitFor("the restore", () => isCurrent(RESTORED));
      return server;
    },
  };
}
