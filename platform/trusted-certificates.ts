/**
 * Makes every certificate of a CA file a trust anchor, as in Go and etcd. OpenSSL otherwise accepts an intermediate CA
 * only with its root.
 */

/**
 * OpenSSL's trust settings, which follow a "TRUSTED CERTIFICATE": the DER of a list with the purposes serverAuth and
 * clientAuth.
 */
const TRUSTED_FOR_TLS = Buffer.from("3016301406082b0601050507030106082b06010505070302", "hex");
const CERTIFICATE = /-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----/g;

export function trustedCertificates(pem: string): string {
  return pem.replace(CERTIFICATE, (_, base64: string) => {
    const trusted = Buffer.concat([Buffer.from(base64, "base64"), TRUSTED_FOR_TLS]).toString("base64");
    const lines = trusted.match(/.{1,64}/g) ?? [];
    return ["-----BEGIN TRUSTED CERTIFICATE-----", ...lines, "-----END TRUSTED CERTIFICATE-----"].join("\n");
  });
}
