/** Administrators of two parties, who set and remove rules over the locks, and overwrite their keys jointly. */
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { encodeJointWrite, type JointOperation } from "../../../protocol/governance/joint-write.ts";
import { encodeNaming } from "../../../protocol/governance/names.ts";
import type { Statement } from "../../../protocol/ordering/administration.ts";
import { Administrator } from "../administration.ts";
import { identityOf } from "../crypto.ts";
import { clientId, type Scene, SECOND_ADMINISTRATOR } from "./scene.ts";

const VALID_MS = 60_000;

export class Rules {
  readonly #scene: Scene;
  readonly #administrator: Administrator;
  #count = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
    this.#administrator = new Administrator(scene.world);
  }

  async run(clients: readonly string[]): Promise<void> {
    const scene = this.#scene;
    const { random, plan, ledger } = scene;
    this.#name(latin1(identityOf("administrator").signKey), "a");
    this.#name(latin1(SECOND_ADMINISTRATOR.signKey), "b");
    for (const client of clients) this.#name(clientId(client), `${random.pick(["a", "a", "b"])}/${client}`);
    for (await scene.pause(4); !scene.isEnding; await scene.pause(4)) {
      const prefix = `${random.pick(plan.names)}/`;
      const [key, rule] = [`.quorate/rule/${prefix}`, random.pick(["owned", "append", "joint"])];
      this.#write({ type: "put", key: bytesOf(key), value: bytesOf(rule) });
      await scene.pause(random.pick([1, 8]));
      if (ledger.present(key)) scene.reach(`the rule ${rule}`);
      const lives = ledger.under(prefix);
      if (lives.length > 0 && random.chance(0.3)) {
        this.#write({ type: "put", key: bytesOf(random.pick(lives).key), value: bytesOf("joint") });
        await scene.pause(2);
      }
      this.#write({ type: "delete", key: bytesOf(key) });
    }
  }

  #name(key: string, name: string): void {
    this.#send({ type: "name", body: encodeNaming({ key: bytesOf(key), name }) });
  }

  #write(operation: JointOperation): void {
    this.#scene.note(`a joint write: ${operation.type} ${"key" in operation ? latin1(operation.key) : ""}`);
    this.#send({ type: "apply", body: encodeJointWrite({ type: "txn", conditions: [], operations: [operation] }) });
  }

  #send(step: Pick<Statement, "type" | "body">): void {
    const nowMs = Math.floor(this.#scene.world.clock.wallMs());
    const statement = { ...step, number: nowMs * 1_000 + this.#count++, notAfterMs: nowMs + VALID_MS };
    this.#administrator.send(statement, clientId("carrier"));
  }
}
