// Tier: component
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { connect } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { tlsServer } from "../../../../apps/etcd/certificates.ts";
import { trustedCertificates } from "../../../../platform/trusted-certificates.ts";
import { temporaryFolder } from "../../../support/cluster.ts";
import { eventually } from "../../../support/eventually.ts";

test("the etcd API's TLS server accepts only client certificates from its intermediate CA, and warns once of others", async () => {
  const folder = temporaryFolder();
  const issue = (name: string, by?: string) => {
    const key = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${name}.key -out ${name}.crt`;
    const subject = `-subj /CN=${name} -addext subjectAltName=IP:127.0.0.1${by ? ` -CA ${by}.crt -CAkey ${by}.key` : ""}`;
    execFileSync("openssl", `req -x509 ${key} ${subject}`.split(" "), { cwd: folder, stdio: "ignore" });
    return { cert: join(folder, `${name}.crt`), key: join(folder, `${name}.key`) };
  };
  issue("root");
  const ca = issue("issuer", "root").cert;
  const warnings: string[] = [];
  const server = tlsServer(
    { ...issue("server", "issuer"), ca },
    (socket) => socket.end("hello"),
    (text) => warnings.push(text),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const answerTo = ({ cert, key }: { cert: string; key: string }) =>
    new Promise((resolve) => {
      const own = {
        cert: readFileSync(cert),
        key: readFileSync(key),
        ca: trustedCertificates(readFileSync(ca, "utf8")),
      };
      connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port, ...own })
        .on("data", (data) => resolve(String(data)))
        .on("error", () => undefined)
        .on("close", () => resolve("closed"));
    });

  expect(await answerTo(issue("app", "issuer"))).toBe("hello");
  const stranger = issue("stranger", "root");
  expect(await Promise.all([1, 2, 3].map(() => answerTo(stranger)))).toEqual(["closed", "closed", "closed"]);
  await eventually(() => expect(warnings).toEqual([expect.stringContaining("refused a TLS handshake")]));
});
