// Tier: component
/** The TLS certificate for wss: errors in its files, and reloading while the replica runs. */
import { chmodSync, mkdtempSync, rmSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { Certificate, checkCertificate, loadCertificate } from "../../../../server/network/gateway/certificate.ts";
import { type MadeCertificate, madeCertificate } from "../certificates.ts";

const DAY_MS = 86_400_000;
let folder: string;
let first: MadeCertificate;
let second: MadeCertificate;
let files: { certFile: string; keyFile: string };
let nowMs: number;
let lines: string[];

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-certificate-"));
  first = madeCertificate(folder, "first");
  second = madeCertificate(folder, "second", { days: 1_000 });
  files = { certFile: join(folder, "used.crt"), keyFile: join(folder, "used.key") };
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function put({ cert, key }: { cert: string; key: string }): void {
  writeFileSync(files.certFile, cert);
  writeFileSync(files.keyFile, key, { mode: 0o600 });
}

beforeEach(() => {
  put(first);
  chmodSync(files.keyFile, 0o600);
  nowMs = Date.now() + 60_000;
  lines = [];
});

function opened(): Certificate {
  const say = (_: object, text: string): void => void lines.push(text);
  const logger = { debug: say, info: say, warn: say, error: say } as unknown as ConstructorParameters<
    typeof Certificate
  >[1]["logger"];
  const certificate = new Certificate(files, { logger, nowMs: () => nowMs });
  onTestFinished(() => certificate.close());
  return certificate;
}

test("each problem with the TLS certificate or key file has its own error message", () => {
  const fault = (): string => {
    try {
      loadCertificate(files);
      return "";
    } catch (error) {
      return (error as Error).message;
    }
  };
  expect(fault()).toBe("");
  expect(() => checkCertificate(files, nowMs)).not.toThrow();
  expect(() => checkCertificate(files, nowMs + 100 * DAY_MS)).toThrow(/used\.crt expired on \d{4}-\d\d-\d\d/);
  put({ cert: first.cert, key: second.key });
  expect(fault()).toMatch(/used\.key is not the key of the first certificate in .*used\.crt/);
  put({ cert: first.key, key: first.key });
  expect(fault()).toMatch(/used\.crt does not begin with a certificate in PEM format/);
  put({ cert: first.cert, key: first.cert });
  expect(fault()).toMatch(/used\.key does not contain a private key/);
  put(first);
  chmodSync(files.keyFile, 0o644);
  expect(fault()).toMatch(/others could read the key; run: chmod 600/);
  unlinkSync(files.keyFile);
  expect(fault()).toMatch(/used\.key does not exist/);
});

test("a valid new TLS certificate is reloaded, and an invalid one raises an alarm until it is fixed", () => {
  const certificate = opened();
  const before = certificate.pem;
  expect([before !== null, certificate.alarm]).toEqual([true, null]);
  put({ cert: second.cert, key: first.key });
  certificate.reload();
  // No alarm yet: the other file may be about to be replaced too.
  expect([certificate.pem, certificate.alarm]).toEqual([before, null]);
  certificate.reload();
  certificate.reload();
  expect(certificate.pem).toBe(before);
  expect(certificate.alarm).toMatchObject({
    code: "CERTIFICATE",
    detail: expect.stringMatching(/is not the key .*; the previous certificate stays in use$/),
  });
  expect(lines).toHaveLength(1);
  put(second);
  certificate.reload();
  expect(certificate.pem).not.toBe(before);
  expect(certificate.alarm).toBeNull();
});

test("an expired TLS certificate does not replace a valid one", () => {
  put(second);
  const certificate = opened();
  const before = certificate.pem;
  nowMs += 200 * DAY_MS;
  put(first);
  certificate.reload();
  certificate.reload();
  expect(certificate.pem).toBe(before);
  expect(certificate.alarm?.detail).toMatch(/used\.crt expired on \d{4}-\d\d-\d\d; the previous certificate/);
});

test("an alarm is raised before the TLS certificate expires", () => {
  const certificate = opened();
  nowMs += 89 * DAY_MS;
  certificate.reload();
  expect(certificate.alarm).toBeNull();
  nowMs += 2 * DAY_MS;
  certificate.reload();
  expect(certificate.alarm?.detail).toMatch(/ expires on /);
  nowMs += 20 * DAY_MS;
  certificate.reload();
  expect(certificate.alarm?.detail).toMatch(/ expired on /);
});

test("a TLS certificate missing at startup raises an alarm, and is loaded once it appears", () => {
  unlinkSync(files.certFile);
  const certificate = opened();
  expect(certificate.pem).toBeNull();
  expect(certificate.alarm?.detail).toMatch(/used\.crt does not exist; only ws: works$/);
  put(first);
  certificate.reload();
  expect([certificate.pem !== null, certificate.alarm]).toEqual([true, null]);
});
