/**
 * Adds the names of the members and clients that a log line or an alarm mentions, taken from this replica's state. Text
 * without known names is unchanged.
 */
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { Names } from "../service/rights/names.ts";

const REPLICA_FIELDS = ["peer", "from", "leader", "donor", "sources", "replicas"];
const TEXT_FIELDS = ["reason", "error"];
const REPLICAS_IN_TEXT = /(?<!-)\breplicas? (\d+(?:, \d+)*)/g;
/** The maximum length of an alarm's detail. Every release of `kv` rejects a status with a longer one. */
const ALARM_DETAIL_LENGTH_MAX = 1_000;

type Detail = Readonly<Record<string, unknown>>;

export class LogNames {
  /** `names` is a weak reference, so that a discarded state can be garbage collected. */
  #known: { readonly names: WeakRef<Pick<Names, "get">>; readonly views: { readonly chain: ViewChain } } | null = null;

  /** Call this for each state that the replica loads. */
  use(names: Pick<Names, "get">, views: { readonly chain: ViewChain }): void {
    this.#known = { names: new WeakRef(names), views };
  }

  /** Wraps a logger so that its lines above `trace` get the field `names`. */
  logger(inner: DriverLogger): DriverLogger {
    const at = (level: keyof DriverLogger) => (detail: Detail, message: string) => {
      const names = this.#namesIn(detail, message);
      inner[level]?.(names === "" ? detail : { ...detail, names }, message);
    };
    return {
      info: at("info"),
      warn: at("warn"),
      error: at("error"),
      ...(inner.debug && { debug: at("debug") }),
      ...(inner.trace && { trace: inner.trace.bind(inner) }),
    };
  }

  alarm(alarm: Alarm): Alarm {
    const names = this.#namesIn({}, alarm.detail);
    const detail = `${alarm.detail}; ${names}`;
    return names === "" || detail.length > ALARM_DETAIL_LENGTH_MAX ? alarm : { ...alarm, detail };
  }

  /** For example `replica 2 is carol (7f3a09c1)`. */
  #namesIn(detail: Detail, message: string): string {
    const names = this.#known?.names.deref();
    if (!this.#known || !names) return "";
    const { chain } = this.#known.views;
    const texts = [message, ...TEXT_FIELDS.map((field) => detail[field])].filter((text) => typeof text === "string");
    const inTexts = texts.flatMap((text) =>
      [...text.matchAll(REPLICAS_IN_TEXT)].flatMap(([, ids = ""]) => ids.split(",")),
    );
    const inFields = REPLICA_FIELDS.flatMap((field) => detail[field]).filter((id) => typeof id === "number");
    const keys = new Map<string, Uint8Array | undefined>();
    for (const id of [...inFields, ...inTexts.map(Number)]) keys.set(`replica ${id}`, signKeyOf(chain, id));
    if (typeof detail.client === "string") keys.set("the client", fromHex(detail.client));
    const named = [...keys].flatMap(([who, key]) => {
      const name = key && names.get(latin1(key));
      return key && name ? [`${who} is ${shownName(name, key)}`] : [];
    });
    return named.join(", ");
  }
}

/** For a removed member, returns the key from its last view. */
function signKeyOf(chain: ViewChain, replica: number): Uint8Array | undefined {
  for (let view = chain.of(chain.newest.id); view; view = chain.of(view.id - 1)) {
    const member = memberOf(view, replica);
    if (member) return member.signKey;
  }
  return undefined;
}
