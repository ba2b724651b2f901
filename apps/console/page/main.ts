/**
 * The page of `kv ui`. It connects to all replicas with the SDK, which verifies each response with a quorum. The local
 * server supplies governance data and the status reports, which the page passes to the judge.
 */

import { judge } from "../../../admin/members/judge.ts";
import { identifyService } from "../../../admin/members/reported-service.ts";
import { bytes, connect, identityFromKeyFile, type Kv, type ViewStore } from "../../../client/browser.ts";
import { isKeyRefused } from "../../../client/connections/refused-key.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { portableCrypto } from "../../../protocol/crypto/portable.ts";
import { fingerprintOf } from "../../../protocol/governance/charter.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import { quorumOf, weakQuorumOf } from "../../../protocol/ordering/view.ts";
import type { ClusterAnswer, StatusReport } from "../api.ts";
import { isOfKeys, routeIn } from "./address.ts";
import { ClusterView } from "./cluster-view.ts";
import { pause, set, write } from "./dom.ts";
import { Drafts } from "./drafts.ts";
import { Series, Throughput } from "./figures.ts";
import { GovernanceView } from "./governance/governance-view.ts";
import { commandsWith } from "./governance/parts.ts";
import { KeysView } from "./keys-view.ts";
import { pictureOf } from "./picture.ts";
import { Places } from "./places.ts";
import { type Measured, measureOrdering, measureStore } from "./probe.ts";
import { Server, TokenMissing, takeToken, tokenIn } from "./server.ts";
import { Stamps } from "./stamps.ts";
import { VerifyView } from "./verify-view.ts";

const INTERVAL_MS = 1_000;
const HIDDEN_INTERVAL_MS = 10_000;
const CONNECT_AGAIN_MS = 1_000;
/** A connected replica counts as answering for this long after its last reply to this page. */
const ANSWERING_MS = 3_000;
/** Time for the browser to paint the first frame. */
const DRAW_MS = 30;

const NO_KEY =
  "kv ui has only an administrator's key, which never enters the browser. To see keys, start it with --identity and a client key.";

const byId = (id: string): HTMLElement => document.getElementById(id) as HTMLElement;

function say(tone: string, headline: string, detail: string, serves = false): void {
  set(byId("summary"), "class", serves ? `${tone} serves` : tone);
  write(byId("headline"), headline);
  write(byId("detail"), detail);
}

function failureText(error: Error): [headline: string, detail: string] {
  if (error instanceof TokenMissing) return ["This page needs its token", error.message];
  // The browser throws this error if nothing is listening on the port.
  if (error instanceof TypeError) return ["kv ui has exited", "Start it again, and open the address that it prints."];
  return ["kv ui cannot read the status of the replicas", error.message];
}

function bytesOf(base64: string | null): Uint8Array | null {
  return base64 === null ? null : Uint8Array.fromBase64(base64);
}

/** Gives the SDK the views that `kv` has verified, and hands newer ones back to `kv`. */
function viewStore({ views, addresses }: ClusterAnswer, server: Server, unsaved: () => boolean): ViewStore {
  return {
    load: () => bytesOf(views),
    loadAddresses: () => bytesOf(addresses),
    async save(stored) {
      await server.saveViews(stored);
      // The CSP lists only the members known at page load, so reload the page once it has no unsaved text.
      const reload = (): void => (unsaved() ? void setTimeout(reload, INTERVAL_MS) : location.reload());
      reload();
    },
  };
}

/** Cluster sizes from the cluster file, used until the page is connected. */
function sizesOf({ cluster: { f, mode, members } }: ClusterAnswer) {
  const sizes = { n: members.length, f, mode };
  return { ...sizes, quorum: quorumOf(sizes), weakQuorum: weakQuorumOf(sizes) };
}

/** Accepts drops anywhere on the page; otherwise the browser would navigate to the file. */
function onDroppedFiles(take: (files: File[]) => void): void {
  addEventListener("dragover", (event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
  addEventListener("drop", (event) => {
    const files = [...(event.dataTransfer?.files ?? [])];
    if (files.length === 0) return;
    event.preventDefault();
    take(files);
  });
}

class Page {
  readonly #server: Server;
  readonly #cluster: ClusterAnswer;
  readonly #repliedMs = new Map<number, number>();
  readonly #throughput = new Throughput();
  readonly #writeMs = new Series();
  readonly #readMs = new Series();
  readonly #view: ClusterView;
  readonly #governance: GovernanceView;
  readonly #pending: GovernanceView;
  readonly #verify: VerifyView;
  readonly #places = new Places(document.querySelector("main") as HTMLElement);
  #drafts: Drafts | null = null;
  #stamps: Stamps | null = null;
  #kv: Kv<Uint8Array> | null = null;
  #keys: KeysView | null = null;
  #problem: string | null = null;
  #refused = false;
  #report: StatusReport | null = null;
  /** Until the reports have shown this, only the Keys and Rules pages send store commands. */
  #isStore = false;
  #reads = 0;
  /** Consecutive writes of this page without an answer; null before the first write. */
  #writesFailed: number | null = null;

  constructor(server: Server, cluster: ClusterAnswer) {
    this.#server = server;
    this.#cluster = cluster;
    this.#view = new ClusterView(cluster.cluster.mode, async (replica, condition) => {
      const changed = server.change(replica, condition);
      void this.#refreshStatus();
      await changed;
      await this.#refreshStatus();
    });
    this.#pending = new GovernanceView(server, cluster.options);
    byId("cluster-page").replaceChildren(this.#pending.element, this.#view.element);
    this.#governance = new GovernanceView(server, cluster.options);
    byId("governance-page").replaceChildren(this.#governance.element);
    this.#verify = new VerifyView({
      trusted: async () => ({ cluster: cluster.cluster, views: bytesOf((await server.cluster()).views) }),
      names: (writers) => this.#names(writers),
    });
    byId("verify-page").replaceChildren(this.#verify.element);
    onDroppedFiles((files) => {
      location.hash = "#verify";
      this.#verify.add(files);
    });
    const fingerprint = fingerprintOf(clusterOf(portableCrypto, cluster.cluster));
    write(byId("name"), `fingerprint ${fingerprint.slice(0, 9)}…`);
    byId("name").title = fingerprint;
    addEventListener("hashchange", ({ oldURL }) => this.#navigated(new URL(oldURL).hash));
    // Closing the tab would lose the drafts, and a page cannot tell that from a reload.
    addEventListener("beforeunload", (event) => this.#hasDrafts && event.preventDefault());
    document.addEventListener("visibilitychange", () => void (document.hidden || this.#refreshStatus()));
    this.#route({ isReturn: this.#places.restore(location.hash) });
  }

  get #hasDrafts(): boolean {
    return Boolean(this.#drafts?.addresses.length);
  }

  #navigated(from: string): void {
    this.#places.leave(from);
    const { type } = routeIn(location.hash);
    // Only a visited entry of the history has a state. A list also keeps its place when a link leads back to it.
    const isReturn = (history.state !== null || type === "keys") && this.#places.restore(location.hash);
    this.#route({ isReturn });
    const isBesideList = type !== "keys" && isOfKeys(routeIn(from)) && this.#keys?.showsList;
    if (!isReturn && !isBesideList) scrollTo(0, 0);
  }

  async #names(writers: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const stamps = this.#isStore ? this.#stamps : null;
    const named = await Promise.all(writers.map(async (key) => ({ key, name: await stamps?.nameOf(key) })));
    const all = [...named, ...(this.#report?.parties.members ?? [])];
    return new Map(all.flatMap(({ key, name }) => (name ? [[key, name]] : [])));
  }

  #route({ isReturn }: { isReturn: boolean }): void {
    const route = routeIn(location.hash);
    const isKeys = isOfKeys(route);
    const governed = isKeys || route.type === "cluster" || route.type === "verify" ? null : route;
    set(byId("cluster-page"), "hidden", route.type !== "cluster");
    set(byId("keys-page"), "hidden", !isKeys);
    set(byId("governance-page"), "hidden", governed === null);
    set(byId("verify-page"), "hidden", route.type !== "verify");
    const current = `to-${isKeys ? "keys" : route.type === "proposal" ? "proposals" : route.type}`;
    for (const link of document.querySelectorAll("nav a")) set(link, "aria-current", link.id === current && "page");
    this.#governance.show(governed);
    this.#pending.show(route.type === "cluster" ? { type: "pending" } : null);
    if (isKeys && this.#kv && this.#stamps && this.#drafts && !this.#keys) {
      const { cluster, options } = this.#cluster;
      const command = commandsWith(options);
      this.#keys = new KeysView({ kv: this.#kv, cluster, stamps: this.#stamps, drafts: this.#drafts, command });
      byId("keys-page").replaceChildren(this.#keys.element);
    }
    if (isKeys) this.#keys?.show(route, { isReturn });
    else this.#keys?.hide();
    if (history.state === null) history.replaceState({}, "");
  }

  /** Draws the page once before connecting, because connecting keeps the browser busy. */
  async run(): Promise<void> {
    await this.#refreshStatus();
    await pause(DRAW_MS);
    await Promise.all([this.#watch(), this.#connect()]);
  }

  /** Retries connecting until a quorum responds, then measures latency continuously. */
  async #connect(): Promise<void> {
    const { cluster, keyFile, secure } = this.#cluster;
    if (keyFile === null) {
      write(byId("keys-page"), NO_KEY);
      return;
    }
    const identity = identityFromKeyFile(keyFile);
    this.#drafts = new Drafts(sessionStorage, { secret: identity.signSeed, clusterId: cluster.clusterId });
    const views = viewStore(this.#cluster, this.#server, () => this.#hasDrafts);
    while (!this.#kv) {
      try {
        this.#kv = await connect({ cluster, identity, views, secure, codec: bytes });
        this.#stamps = new Stamps(this.#kv);
        this.#problem = null;
        this.#refused = false;
      } catch (error) {
        this.#problem = (error as Error).message;
        this.#refused = ["REFUSED", "NOT_PERMITTED"].includes((error as { code?: string }).code ?? "");
        write(byId("keys-page"), this.#problem);
        await pause(CONNECT_AGAIN_MS);
      }
    }
    this.#governance.kv = this.#kv;
    this.#route({ isReturn: false });
    // The first measurement is discarded, because it includes JIT warm-up.
    await this.#probe(this.#kv);
    for (;;) {
      await this.#measure(this.#kv);
      await pause(document.hidden ? HIDDEN_INTERVAL_MS : INTERVAL_MS);
    }
  }

  #probe(kv: Kv<Uint8Array>): Promise<Measured> {
    if (!this.#isStore) return measureOrdering(kv);
    // Reading the client's name is a store command too, so it goes with the first one.
    if (this.#reads++ === 0)
      void this.#stamps?.nameOf(kv.clientId).then((name) => name && byId("name").prepend(`${name} · `));
    return measureStore(kv);
  }

  async #measure(kv: Kv<Uint8Array>): Promise<void> {
    const { readMs, writeMs, replied } = await this.#probe(kv);
    this.#readMs.add(readMs);
    this.#writeMs.add(writeMs);
    this.#writesFailed = writeMs === null ? (this.#writesFailed ?? 0) + 1 : 0;
    this.#refused = (readMs ?? writeMs) === null && (this.#refused || isKeyRefused(kv.replicas(), kv.view));
    for (const replica of replied) this.#repliedMs.set(replica, Date.now());
  }

  async #watch(): Promise<void> {
    for (;;) {
      if (this.#report) this.#throughput.add(this.#report.replicas, this.#reads, Date.now());
      await pause(document.hidden ? HIDDEN_INTERVAL_MS : INTERVAL_MS);
      await this.#refreshStatus();
    }
  }

  async #refreshStatus(): Promise<void> {
    try {
      this.#report = await this.#server.status();
    } catch (error) {
      // Everything on the page is now stale.
      this.#report = null;
      for (const { element } of [this.#view, this.#governance, this.#pending]) set(element, "hidden", true);
      say("bad", ...failureText(error as Error));
      return;
    }
    const { cluster, replicas: answers, local, parties } = this.#report;
    this.#isStore ||= identifyService(cluster, answers) === "store";
    const nowMs = Date.now();
    const wrongAnswers = (this.#kv?.replicas() ?? []).flatMap(({ lastWrongAnswerMs: lastMs }, at) => {
      const member = this.#kv?.view.members[at];
      return lastMs && member ? [{ signKey: hex(member.signKey), lastMs }] : [];
    });
    const answering = (this.#kv?.replicas() ?? []).filter(
      ({ replica, connected }) => connected && nowMs - (this.#repliedMs.get(replica) ?? 0) <= ANSWERING_MS,
    );
    const view = this.#kv?.view ?? sizesOf(this.#cluster);
    const picture = pictureOf({
      view,
      answers,
      local,
      verdicts: judge({ cluster, reports: answers, wrongAnswers, nowMs }),
      answering: new Set(answering.map(({ replica }) => replica)),
      problem: this.#problem,
      refused: this.#refused,
      writesFailed: this.#writesFailed,
    });
    say(picture.tone, picture.headline, picture.detail, picture.serves);
    const charts = {
      writes: this.#throughput.writes.line,
      reads: this.#throughput.reads.line,
      writeMs: this.#writeMs.line,
      readMs: this.#readMs.line,
    };
    this.#view.show(picture, charts, answers);
    this.#view.showNames(parties.members);
    this.#governance.observe({ parties, answers });
    for (const { element } of [this.#view, this.#governance, this.#pending]) set(element, "hidden", false);
  }
}

async function start(): Promise<void> {
  const server = new Server(takeToken());
  // The user has opened the address of kv ui again, in the same tab.
  addEventListener("hashchange", () => tokenIn(location.hash) !== null && location.reload());
  try {
    await new Page(server, await server.cluster()).run();
  } catch (error) {
    say("bad", "The console cannot start", (error as Error).message);
  }
}

void start();
