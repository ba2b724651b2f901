/** Certificates for tests, made with openssl. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { CertificateFiles } from "../../../server/network/gateway/certificate.ts";

export interface MadeCertificate extends CertificateFiles {
  readonly cert: string;
  readonly key: string;
}

/** Writes `NAME.crt` and `NAME.key`: a self-signed certificate for `host`, valid for `days` from now. */
export function madeCertificate(
  folder: string,
  name: string,
  { host = "127.0.0.1", days = 100 } = {},
): MadeCertificate {
  const [certFile, keyFile] = [join(folder, `${name}.crt`), join(folder, `${name}.key`)];
  const about = ["-subj", `/CN=${name}`, "-addext", `subjectAltName=${/^[\d.]+$/.test(host) ? "IP" : "DNS"}:${host}`];
  const made = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", String(days)];
  execFileSync("openssl", ["req", "-x509", ...made, ...about, "-keyout", keyFile, "-out", certFile], {
    stdio: "ignore",
  });
  return { certFile, keyFile, cert: readFileSync(certFile, "utf8"), key: readFileSync(keyFile, "utf8") };
}
