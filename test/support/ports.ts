/** Tests and benchmarks claim ports as `quorate/testing` does, so they never collide with its clusters. */
export { freeBasePort, HOST, listenOn } from "../../cli/local/free-ports.ts";
