/**
 * `skeleton FIRST_PORT SECONDS`: the baseline of lone-put.ts. Four processes on consecutive ports have the messages,
 * signatures, encryption and synced append of a put, but no protocol rules. Prints the median latency in milliseconds
 * as JSON.
 */
import { fork } from "node:child_process";
import { createCipheriv, createDecipheriv, createHash } from "node:crypto";
import { once } from "node:events";
import { fdatasync, mkdtempSync, openSync, rmSync, writeSync } from "node:fs";
import { createRequire } from "node:module";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

const sodium = createRequire(import.meta.url)("sodium-native");
const [, program = "", port = "", seconds = "", self, journalPath = ""] = process.argv;
const IDS = [0, 1, 2, 3];
const [REQUEST, PROPOSE, WRITE, ACCEPT, MACS, REPLY] = [0, 1, 2, 3, 4, 5];
/** Key and nonce are fixed: the encryption only has to cost time. */
const KEY = Buffer.alloc(32, 1);
const NONCE = Buffer.alloc(12);
const HEAD_BYTES = 7;
const TAG_BYTES = 16;
const WARMUP_MS = 1_000;

interface Instance {
  readonly number: number;
  readonly writes: Buffer[];
  proposal?: { batch: Buffer; digest: Buffer; signature: Buffer };
  phase: "writing" | "journaling" | "accepted" | "decided" | "replied";
  accepts: number;
  macs: number;
}

const hash = (bytes: Buffer): Buffer => createHash("sha256").update(bytes).digest();
const dial = (id: number): Socket =>
  connect(Number(port) + id, "127.0.0.1")
    .setNoDelay()
    .on("error", () => {});

function send(sockets: readonly Socket[], type: number, instance: number, body: Buffer): void {
  for (const socket of sockets) {
    const head = Buffer.alloc(HEAD_BYTES);
    head.writeUInt16BE(HEAD_BYTES + body.length + TAG_BYTES);
    head.writeUInt8(type, 2);
    head.writeUInt32BE(instance, 3);
    const cipher = createCipheriv("aes-256-gcm", KEY, NONCE);
    socket.write(Buffer.concat([head, cipher.update(body), cipher.final(), cipher.getAuthTag()]));
  }
}

function receive(socket: Socket, handle: (type: number, instance: number, body: Buffer, from: Socket) => void): void {
  let rest = Buffer.alloc(0);
  socket.setNoDelay().on("error", () => {});
  socket.on("data", (bytes: Buffer) => {
    rest = Buffer.concat([rest, bytes]);
    while (rest.length >= 2 && rest.length >= rest.readUInt16BE()) {
      const end = rest.readUInt16BE();
      const cipher = createDecipheriv("aes-256-gcm", KEY, NONCE).setAuthTag(rest.subarray(end - TAG_BYTES, end));
      const body = cipher.update(rest.subarray(HEAD_BYTES, end - TAG_BYTES));
      cipher.final();
      handle(rest.readUInt8(2), rest.readUInt32BE(3), body, socket);
      rest = rest.subarray(end);
    }
  });
}

async function runClient(): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-skeleton-"));
  const replicas = IDS.map((id) => fork(program, [port, seconds, `${id}`, join(folder, `${id}`)]));
  await Promise.all(replicas.map((replica) => once(replica, "message")));
  const leader = dial(0);
  receive(leader, () => leader.emit("reply"));
  const latenciesMs: number[] = [];
  const beginMs = performance.now() + WARMUP_MS;
  for (let instance = 1; performance.now() < beginMs + Number(seconds) * 1_000; instance++) {
    const sentMs = performance.now();
    send([leader], REQUEST, instance, Buffer.alloc(240, instance));
    await once(leader, "reply");
    if (sentMs > beginMs) latenciesMs.push(performance.now() - sentMs);
  }
  for (const replica of replicas) replica.kill();
  rmSync(folder, { recursive: true });
  console.log(JSON.stringify({ p50: latenciesMs.sort((a, b) => a - b)[latenciesMs.length >> 1] }));
}

function runReplica(id: number): void {
  const [publicKey, secretKey] = [Buffer.alloc(32), Buffer.alloc(64)];
  sodium.crypto_sign_seed_keypair(publicKey, secretKey, KEY);
  const journal = openSync(journalPath, "a");
  const instances = new Map<number, Instance>();
  let peers: Socket[] = [];
  let client: Socket | undefined;

  function advance(instance: Instance): void {
    const { number, proposal, writes } = instance;
    if (!proposal) return;
    if (instance.phase === "writing" && writes.length >= 2) {
      instance.phase = "journaling";
      writeSync(journal, Buffer.concat([proposal.batch, proposal.signature, ...writes]));
      fdatasync(journal, () => {
        send(peers, ACCEPT, number, proposal.digest);
        instance.phase = "accepted";
        advance(instance);
      });
      for (const signature of writes.slice(0, 2)) {
        if (!sodium.crypto_sign_verify_detached(signature, proposal.digest, publicKey))
          throw new Error("bad signature");
      }
    }
    if (instance.phase === "accepted" && instance.accepts >= 2) {
      instance.phase = "decided";
      if (id !== 0) send(peers.slice(0, 1), MACS, number, hash(proposal.digest));
    }
    if (client && instance.phase === "decided" && instance.macs >= 2) {
      instance.phase = "replied";
      send([client], REPLY, number, proposal.digest);
    }
  }

  function handle(type: number, number: number, body: Buffer, from: Socket): void {
    if (peers.length === 0) peers = IDS.filter((other) => other !== id).map(dial);
    const instance: Instance = instances.get(number) ?? { number, phase: "writing", writes: [], accepts: 0, macs: 0 };
    instances.set(number, instance).delete(number - 1_000);
    if (type === REQUEST) {
      client = from;
      send(peers, PROPOSE, number, body);
    }
    if (type === REQUEST || type === PROPOSE) {
      instance.proposal = { batch: body, digest: hash(body), signature: Buffer.alloc(64) };
      sodium.crypto_sign_detached(instance.proposal.signature, instance.proposal.digest, secretKey);
      send(peers, WRITE, number, instance.proposal.signature);
    }
    if (type === WRITE) instance.writes.push(body);
    if (type === ACCEPT) instance.accepts++;
    if (type === MACS) instance.macs++;
    advance(instance);
  }

  createServer((socket) => receive(socket, handle)).listen(Number(port) + id, "127.0.0.1", () =>
    process.send?.("ready"),
  );
  process.once("disconnect", () => process.exit());
}

if (self === undefined) await runClient();
else runReplica(Number(self));
