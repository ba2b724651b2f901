/** The URL of a replica's gateway. */
import { hostPort } from "../../protocol/config/host-name.ts";
import type { Member } from "../../protocol/ordering/view.ts";

export function gatewayUrl({ host, clientPort }: Member, scheme: "ws" | "wss" = "ws"): string {
  return `${scheme}://${hostPort(host, clientPort)}/`;
}
