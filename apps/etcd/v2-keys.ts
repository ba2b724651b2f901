/** Lists the keys of etcd's v2 store, which the v3 API does not show. */
import { once } from "node:events";
import { get as httpGet, type IncomingMessage } from "node:http";
import type { SecureClientSessionOptions } from "node:http2";
import { get as httpsGet } from "node:https";
import { z } from "zod";

const ANSWER_BYTES_MAX = 16 * 1024 * 1024;
const listingSchema = z.object({ node: z.object({ nodes: z.array(z.object({ key: z.string() })).default([]) }) });

export interface EtcdClientOptions {
  readonly url: string;
  readonly tls: SecureClientSessionOptions;
  readonly user: { readonly name: string; readonly password: string } | null;
  /** Idle timeout for each call to etcd. */
  readonly timeoutMs: number;
}

/** The top-level keys and directories; none if the API is off. Null if they cannot be listed. */
export async function v2KeysAt({ url, tls, user, timeoutMs }: EtcdClientOptions): Promise<string[] | null> {
  const get = url.startsWith("https:") ? httpsGet : httpGet;
  const auth = user && `${user.name}:${user.password}`;
  const options = { secureContext: tls.secureContext, auth, agent: false, signal: AbortSignal.timeout(timeoutMs) };
  const request = get(`${url}/v2/keys/`, options).on("error", () => undefined);
  try {
    // A port that speaks only gRPC has no v2 API.
    const [response] = (await once(request, "response").catch(() => [])) as [IncomingMessage?];
    if (!response) return options.signal.aborted ? null : [];
    if (response.statusCode !== 200) return [401, 403, 500, 503].includes(response.statusCode ?? 0) ? null : [];
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response) {
      bytes += chunk.length;
      if (bytes > ANSWER_BYTES_MAX) return null;
      chunks.push(chunk);
    }
    return listingSchema.parse(JSON.parse(Buffer.concat(chunks).toString())).node.nodes.map(({ key }) => key);
  } catch {
    return null;
  } finally {
    request.destroy();
  }
}
