/** Shows a governance page, and refreshes it while it is visible. */
import type { Kv } from "../../../../client/browser.ts";
import { assertNever } from "../../../../protocol/base/errors.ts";
import type { Read } from "../../api.ts";
import { addressOf, type GovernanceRoute } from "../address.ts";
import { type Child, make, patch } from "../dom.ts";
import type { Server } from "../server.ts";
import { grantsPage } from "./grants.ts";
import { type Observed, partiesPage } from "./parties.ts";
import { type CommandOf, commandsWith, heading, problemNote, sentence } from "./parts.ts";
import { pendingList, proposalPage, proposalsPage } from "./proposals.ts";
import { recordPage } from "./record.ts";
import { rulesPage } from "./rules.ts";

const REFRESH_MS = 2_000;
/** The refresh pause after a slow read, as a multiple of the read's duration. Large lists put load on every replica. */
const PAUSE_FACTOR = 5;

const TITLES: Readonly<Record<GovernanceRoute["type"], string>> = {
  parties: "Parties",
  grants: "Grants",
  rules: "Rules",
  pending: "",
  proposals: "Proposals",
  proposal: "Proposal",
  record: "Record",
};

type Draw = () => Child[];

export class GovernanceView {
  readonly element = make("div", { class: "governance", tabindex: -1 });
  kv: Kv<Uint8Array> | null = null;
  readonly #server: Server;
  readonly #command: CommandOf;
  #route: GovernanceRoute | null = null;
  #observed: Observed | null = null;
  #draw: Draw = () => [];
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(server: Server, options: string) {
    this.#server = server;
    this.#command = commandsWith(options);
    this.element.addEventListener("input", ({ target }) => {
      // The history keeps the search text for Back, a reload, and a failed read that removes the field.
      history.replaceState({ search: (target as HTMLInputElement).value }, "");
      patch(this.element, this.#draw());
    });
  }

  show(route: GovernanceRoute | null): void {
    if (route && this.#route && addressOf(route) === addressOf(this.#route)) return;
    const hadFocus = this.element.contains(document.activeElement);
    clearTimeout(this.#timer);
    this.#route = route;
    this.#draw = () => [];
    this.element.replaceChildren(...(route && TITLES[route.type] ? [heading(TITLES[route.type], "Reading…")] : []));
    if (!route) return;
    // Restore the focus, because the clicked link has been removed.
    if (hadFocus) this.element.focus({ preventScroll: true });
    if (route.type === "parties") this.#drawParties();
    else void this.#refresh(route);
  }

  observe(observed: Observed): void {
    const isFirst = this.#observed === null;
    this.#observed = observed;
    if (this.#route?.type === "parties") this.#drawParties();
    else if (isFirst && this.#draw().length > 0) patch(this.element, this.#draw());
  }

  #drawParties(): void {
    if (this.#observed) patch(this.element, partiesPage(this.#observed, this.#command));
  }

  /** Reloads the page and schedules the next refresh. */
  async #refresh(route: GovernanceRoute): Promise<void> {
    const startMs = performance.now();
    const unread = ({ message: text }: Error) => ({
      draw: () =>
        route.type === "pending" ? [] : [heading(TITLES[route.type]), problemNote({ cause: "other", text })],
      failed: true,
    });
    const { draw, failed } = (document.hidden ? null : await this.#read(route).catch(unread)) ?? {};
    if (route !== this.#route) return;
    if (draw) {
      this.#draw = draw;
      patch(this.element, draw());
    }
    const pauseMs = failed ? REFRESH_MS : Math.max(REFRESH_MS, PAUSE_FACTOR * (performance.now() - startMs));
    this.#timer = setTimeout(() => void this.#refresh(route), pauseMs);
  }

  async #read(route: GovernanceRoute): Promise<{ readonly draw: Draw; readonly failed: boolean } | null> {
    const drawn = <T>(read: Read<T>, page: (value: T) => Child[]) => ({
      draw: () => (read.problem ? [heading(TITLES[route.type]), problemNote(read.problem)] : page(read.value)),
      failed: read.problem !== null,
    });
    const command = this.#command;
    switch (route.type) {
      case "parties":
        return null;
      case "grants":
        return drawn(await this.#server.grants(), (grants) => grantsPage(grants, history.state?.search ?? "", command));
      case "rules": {
        const explained = (error: Error) => () => [heading("Rules", sentence(error.message))];
        return { draw: await rulesPage(this.kv).catch(explained), failed: false };
      }
      case "pending":
        // The overview page hides errors from reading proposals.
        return drawn({ value: [], ...(await this.#server.proposals()), problem: null }, pendingList);
      case "proposals":
        return drawn(await this.#server.proposals(), (proposals) => proposalsPage(proposals, command));
      case "proposal":
        return drawn(await this.#server.proposal(route.id), (proposal) =>
          proposalPage(proposal, this.#observed?.parties.administrators ?? [], command),
        );
      case "record":
        return drawn(await this.#server.record(route.before), (page) =>
          recordPage(page, { isNewest: route.before === null }),
        );
      default:
        return assertNever(route);
    }
  }
}
