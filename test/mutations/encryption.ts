/**
 * Planted bugs in the encryption of links and of clients' connections, and in the access to the admin port (protocol section 2,
 * "Encryption" and "The admin port").
 */
import type { Mutation } from "./mutation.ts";

const HANDSHAKE = "server/network/links/handshake.ts";
const CONNECTION = "client/connections/connection.ts";
const LINK_TESTS = ["test/unit/network/links/vocabulary.test.ts"];
const CLIENT_TESTS = ["test/unit/client/transports/encryption.test.ts"];
const GATEWAY_TESTS = ["test/unit/network/gateway/gateway.test.ts"];
const ADMIN_ACCESS = "server/network/admin/admin-access.ts";
const ADMIN_TESTS = ["test/unit/network/admin/admin.test.ts"];

export const ENCRYPTION_BUGS: readonly Mutation[] = [
  {
    name: "links-stay-plain",
    rule: "2: two ends that both can encrypt must encrypt",
    changes: [
      {
        file: HANDSHAKE,
        find: "if (bothEncrypt(this.#context.crypto, this.#nonce, hello.nonce))",
        replace: "if (false)",
      },
    ],
    suite: "unit",
    tests: LINK_TESTS,
  },
  {
    name: "gateway-handshake-covers-no-hello",
    rule: "2: a recorded handshake is worth nothing",
    changes: [
      {
        file: "protocol/gateway/client-handshake.ts",
        find: '"quorate/client-noise/1", cluster).bytes(hello)',
        replace: '"quorate/client-noise/1", cluster)',
      },
    ],
    suite: "unit",
    tests: GATEWAY_TESTS,
  },
  {
    name: "frames-in-any-order",
    rule: "2: the MAC of an encrypted frame covers its counter, and the counter must be the next one",
    changes: [
      {
        file: "protocol/crypto/frame-cipher.ts",
        find: 'if (high * U32_RANGE + readU32(sealed, MAC_BYTES + 4) !== this.#received + 1) return "COUNTER";',
        replace: "",
      },
    ],
    suite: "unit",
    tests: GATEWAY_TESTS,
  },
  {
    name: "gcm-nonce-without-counter",
    rule: "2: the nonce of a frame with AES-GCM contains its counter",
    changes: [
      {
        file: "protocol/crypto/frame-cipher.ts",
        find: "nonce.set(sealed.subarray(MAC_BYTES, SEAL_BYTES), 4);",
        replace: "",
      },
    ],
    suite: "unit",
    tests: ["test/unit/protocol/crypto/frame-cipher.test.ts"],
  },
  {
    name: "plain-gateway-trusted",
    rule: "2: a gateway that seems unable to encrypt must prove that it accepted the AUTH",
    changes: [{ file: CONNECTION, find: "else this.#askForProof(channel);", replace: "else this.#welcomed(channel);" }],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "proof-not-checked",
    rule: "2: the reply that proves the AUTH has a valid MAC",
    changes: [
      { file: CONNECTION, find: "isAnsweredBy(frame) && this.authenticates(frame)", replace: "isAnsweredBy(frame)" },
    ],
    suite: "unit",
    tests: CLIENT_TESTS,
  },
  {
    name: "old-links-stay-at-level-3",
    rule: "2: from level 3 on, links that are not encrypted are closed",
    changes: [
      {
        file: "server/network/links/tcp-links.ts",
        find: 'if (link && !link.encrypted) link.close("LINK_PLAIN");',
        replace: "void link;",
      },
    ],
    suite: "unit",
    tests: ["test/unit/network/links/tcp-links.test.ts"],
  },
  {
    name: "links-required-only-by-an-upgrade",
    rule: "2: a replica that starts with a state of level 3 accepts only encrypted links",
    changes: [
      {
        file: "server/replica/driver.ts",
        find: "    this.#gateway = gateway;\n    this.#requireEncryption();\n",
        replace: "    this.#gateway = gateway;\n    this.#encrypts = { links: true, clients: true };\n",
      },
    ],
    suite: "unit",
    tests: ["test/simulation/tests/levels.test.ts"],
  },
  {
    name: "plain-clients-stay",
    rule: "2: when clients must encrypt, the connections of others are closed",
    changes: [
      {
        file: "server/network/gateway/client-session.ts",
        find: "if (session.authenticated && !session.encrypted) session.refusePlain();",
        replace: "void session;",
      },
    ],
    suite: "unit",
    tests: GATEWAY_TESTS,
  },
  {
    name: "encryption-rule-forgotten",
    rule: "2: the rule for clients is part of the replicated state",
    changes: [
      {
        file: "server/service/settings.ts",
        find: "if (this.#dirty) state.set(",
        replace: "if (this.#dirty && this.definition.level !== ENCRYPTION_LEVEL) state.set(",
      },
    ],
    suite: "unit",
    tests: ["test/unit/service/client-encryption.test.ts"],
  },
  {
    name: "snapshot-in-plain-after-all",
    rule: "2: a replica that can encrypt refuses every signed request with the parameter `unsealed`",
    changes: [
      {
        file: ADMIN_ACCESS,
        find: ".has(UNSEALED_PARAMETER)) return HIDDEN;",
        replace: ".has(UNSEALED_PARAMETER)) return null;",
      },
    ],
    suite: "unit",
    tests: ADMIN_TESTS,
  },
  {
    name: "plain-request-unmarked",
    rule: "2: a client that sends a signed request without encryption says so in its path",
    changes: [{ file: "cli/cluster/admin-port.ts", find: "const marked = `", replace: "const marked = path || `" }],
    suite: "unit",
    tests: ADMIN_TESTS,
  },
  {
    name: "status-for-everybody",
    rule: "2: from another machine, only a known key or the token gives access to the status",
    changes: [
      { file: ADMIN_ACCESS, find: '=== "all" || isThisMachine(remote)', replace: '=== "all" || remote !== ""' },
    ],
    suite: "unit",
    tests: ADMIN_TESTS,
  },
  {
    name: "links-without-forward-secrecy",
    rule: "2: the keys of a link depend on both ephemeral secrets, so the static keys do not decrypt a recording",
    changes: [{ file: "protocol/crypto/noise.ts", find: '["e", "ee", "se"]', replace: '["e", "se"]' }],
    suite: "unit",
    tests: ["test/unit/protocol/crypto/noise.test.ts"],
  },
];
