/**
 * `kv-server health`: asks the replica on this machine for its health, for container engines that can only run a
 * command.
 */
import { get } from "node:http";
import { hostPort } from "../../protocol/config/host-name.ts";
import { reachedAt } from "../../protocol/membership/address-list.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import { listenOf, newestViewBeside, type ServerConfig } from "../config.ts";
import { ownHost } from "./listen-at.ts";

const TIMEOUT_MS = 8_000;
const TEXT_CHARACTERS_MAX = 4_096;

export interface Probed {
  readonly ok: boolean;
  readonly text: string;
}

/** @throws QuorateError CONFIG_INVALID */
export function probe(config: ServerConfig, path: "/livez" | "/readyz"): Promise<Probed> {
  const view = newestViewBeside(config);
  const member = memberOf(view, config.replica) ?? config.member;
  const { adminHost, adminPort } = listenOf(
    config.addresses ? reachedAt(config.addresses, view, member) : member,
    config,
  );
  const url = `http://${hostPort(ownHost(adminHost), adminPort)}${path}`;
  return new Promise((resolve) => {
    const silent = ({ code }: NodeJS.ErrnoException): void => {
      resolve({ ok: false, text: `${url} is not responding (${code === "ABORT_ERR" ? "ETIMEDOUT" : code})` });
    };
    get(
      `${url}?replica=${config.clusterFile.clusterId.toLowerCase()}.${config.replica}`,
      { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) },
      (response) => {
        let text = "";
        response.setEncoding("utf8").on("error", silent);
        response.on("data", (part: string) => {
          text = `${text}${part}`.slice(0, TEXT_CHARACTERS_MAX);
        });
        response.on("end", () => resolve({ ok: response.statusCode === 200, text: text.trim() }));
      },
    ).on("error", silent);
  });
}
