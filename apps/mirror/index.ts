/** The mirror: follows one prefix as a client, and serves it with proofs over HTTP. */
export { clusterSource } from "./cluster-source.ts";
export { type FollowerOptions, follow } from "./follower.ts";
export { type Head, MirroredKeys } from "./mirrored-keys.ts";
export { type PublicServer, servePublic } from "./public-server.ts";
export { answerOf, type Served } from "./routes.ts";
