/**
 * The libraries linked into native binaries, which their npm packages do not declare. notices/ has the upstream texts.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Part, packageAt } from "./contents.ts";

const APACHE = fileURLToPath(new URL("../LICENSE", import.meta.url));

export function notice(name: string): string {
  return fileURLToPath(new URL(`./notices/${name}.txt`, import.meta.url));
}

function part(name: string, repository: string, licence: string, notices: readonly string[]): Part {
  return { name, purl: `pkg:github/${repository}`, licence, notices };
}

export const IN_UWS: readonly Part[] = [
  part("uWebSockets", "unetworking/uwebsockets", "Apache-2.0", [APACHE]),
  part("uSockets", "unetworking/usockets", "Apache-2.0", [APACHE]),
  // BoringSSL changed its licence. A binary does not say which revision it has.
  part("BoringSSL", "google/boringssl", "Apache-2.0 AND OpenSSL AND ISC AND MIT", [
    notice("boringssl"),
    notice("boringssl-apache"),
  ]),
  part("lsquic", "litespeedtech/lsquic", "MIT AND BSD-3-Clause", [notice("lsquic"), notice("lsquic-chromium")]),
  part("ls-hpack", "litespeedtech/ls-hpack", "MIT", [notice("ls-hpack")]),
  part("ls-qpack", "litespeedtech/ls-qpack", "MIT", [notice("ls-qpack")]),
  part("xxHash", "cyan4973/xxhash", "BSD-2-Clause", [notice("xxhash")]),
  // Linux only. The GCC exception requires no notice.
  part("libstdc++", "gcc-mirror/gcc", "GPL-3.0-or-later WITH GCC-exception-3.1", []),
];

export const IN_SODIUM: readonly Part[] = [
  part("libsodium", "jedisct1/libsodium", "ISC AND BSD-2-Clause", [notice("libsodium"), notice("libsodium-parts")]),
  part("libjstl", "holepunchto/libjstl", "Apache-2.0", [APACHE]),
  { name: "pbkdf2 of sodium-native", licence: "BSD-2-Clause", notices: [notice("sodium-native-pbkdf2")] },
];

/** It is part of the path of the licence, so the build fails if classic-level moves to another version. */
const LEVELDB_VERSION = "1.20";

/** Describes a package that is packed whole, in the `node_modules` folder of this one. */
export function describeDependency(folder: string): Part {
  const described = { ...packageAt(folder), properties: { source: "packed unchanged in node_modules" } };
  if (described.name !== "classic-level") return described;
  const levelDb = part("LevelDB", `google/leveldb@v${LEVELDB_VERSION}`, "BSD-3-Clause", [
    join(folder, `deps/leveldb/leveldb-${LEVELDB_VERSION}/LICENSE`),
  ]);
  const snappy = part("Snappy", "google/snappy", "BSD-3-Clause", [join(folder, "deps/snappy/snappy/COPYING")]);
  return { ...described, parts: [{ ...levelDb, version: LEVELDB_VERSION }, snappy] };
}
