// Tier: external
/**
 * docs/guides/browser.md in a real browser: its programs run as they are printed, over http and over https, with and
 * without proxies.
 */
import { createHash, X509Certificate } from "node:crypto";
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { type AddressInfo, connect as dial } from "node:net";
import { join } from "node:path";
import { connect as dialTls } from "node:tls";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { type MadeCertificate, madeCertificate } from "../../component/network/certificates.ts";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { Program } from "../../support/programs.ts";

const CHROMIUM = "/usr/bin/chromium";
const SDK = fileURLToPath(new URL("../../../client/browser.ts", import.meta.url));
const GUIDE = new URL("../../../docs/guides/browser.md", import.meta.url);
const ANSWER_MS_MAX = 60_000;
/** A host that is no loopback address to the browser, which may connect to those without TLS. */
const HOST = "quorate.test";

const [plain = "", secure = "", proxied = ""] = [...readFileSync(GUIDE, "utf8").matchAll(/^```js\n(.*?)^```$/gms)].map(
  ([, code]) => code,
);
/** Reports the page's text, or its error, to the test. */
const REPORT = 'await fetch("/shown", { method: "POST", body: document.body.textContent });';
const REPORT_ERROR = `addEventListener("error", ({ error }) => {
  void fetch("/shown", { method: "POST", body: \`\${error.code}: \${error.message}\` });
});`;

async function bundled(code: string): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents: code, resolveDir: fileURLToPath(new URL(".", import.meta.url)) },
    alias: { "quorate/client": SDK },
    bundle: true,
    write: false,
    format: "esm",
    platform: "browser",
  });
  return outputFiles[0]?.text ?? "";
}

/** The browser trusts only the certificates with these keys. */
function trusted(certificates: readonly MadeCertificate[]): string {
  const keys = certificates.map(({ cert }) => {
    const key = new X509Certificate(cert).publicKey.export({ type: "spki", format: "der" });
    return createHash("sha256").update(key).digest("base64");
  });
  return `--ignore-certificate-errors-spki-list=${keys.join(",")}`;
}

/** Opens a page with this program in a browser of its own; returns what the program reports. */
async function shown(
  cluster: TestCluster,
  code: string,
  options: { https: boolean; host?: string; replicas?: MadeCertificate },
): Promise<string> {
  const key = JSON.stringify(readFileSync(join(cluster.directory, "client.key"), "utf8"));
  const script = await bundled(`${REPORT_ERROR}\nwindow.prompt = () => ${key};\n${code}\n${REPORT}`);
  const file = JSON.parse(readFileSync(cluster.clusterPath, "utf8"));
  const members = file.members.map((member: object) => ({ ...member, host: options.host ?? "127.0.0.1" }));
  let report: (text: string) => void = () => undefined;
  const reported = new Promise<string>((resolve) => {
    report = resolve;
  });
  const answer: RequestListener = async (request, response) => {
    if (request.url === "/shown") report(Buffer.concat(await request.toArray()).toString());
    const type = request.url === "/page.js" ? "text/javascript" : "text/html";
    response.setHeader("content-type", type);
    if (request.url === "/page.js") response.end(script);
    else if (request.url === "/cluster.json") response.end(JSON.stringify({ ...file, members }));
    else response.end('<!doctype html><body></body><script type="module" src="page.js"></script>');
  };
  const page = madeCertificate(temporaryFolder(), "page", { host: HOST });
  const server = options.https ? createSecureServer(page, answer) : createServer(answer);
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  // Like the guide's proxies, this terminates TLS and strips the replica's path.
  server.on("upgrade", (request, socket) => {
    const { clientPort } = file.members[Number(request.url?.replace("/replica-", ""))];
    const headers = Object.entries(request.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    const replica = dial(clientPort, "127.0.0.1", () => replica.write(`GET / HTTP/1.1\r\n${headers.join("")}\r\n`));
    for (const end of [socket, replica]) end.on("error", () => undefined);
    socket.pipe(replica).pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const browser = new Program(CHROMIUM, [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    trusted(options.replicas ? [page, options.replicas] : [page]),
    `--host-resolver-rules=MAP ${HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`,
    `--user-data-dir=${temporaryFolder()}`,
    `${options.https ? "https" : "http"}://${HOST}:${port}/`,
  ]);
  const late = new Promise<string>((resolve) => setTimeout(resolve, ANSWER_MS_MAX, "nothing in time").unref());
  const said = await Promise.race([reported, late, browser.exited.then(() => `the browser ended: ${browser.stderr}`)]);
  await browser.kill("SIGTERM");
  return said;
}

const MISSING = existsSync(CHROMIUM) ? null : "Debian's chromium is not installed";

test("the browser guide's programs run over http and through https proxies, and an https page without a proxy gets a clear error", async ({
  skip,
}) => {
  skip(MISSING !== null, MISSING ?? "");
  const cluster = await TestCluster.start({ clients: "listed" });
  expect(await shown(cluster, plain, { https: false })).toBe("hello from a browser");
  expect(await shown(cluster, proxied, { https: true })).toBe("hello from a browser");
  const refused = await shown(cluster, plain, { https: true, host: HOST });
  expect(refused).toMatch(/^CONFIG_INVALID: .*loaded over https.*docs\/guides\/browser\.md/);
});

test("an https page connects directly to replicas over TLS, also after their certificates are replaced", async ({
  skip,
}) => {
  skip(MISSING !== null, MISSING ?? "");
  const folder = temporaryFolder();
  const [first, second] = [1, 2].map((number) => madeCertificate(folder, `replicas-${number}`, { host: HOST })) as [
    MadeCertificate,
    MadeCertificate,
  ];
  const tls = { certFile: join(folder, "used.crt"), keyFile: join(folder, "used.key") };
  const use = ({ certFile, keyFile }: MadeCertificate): void => {
    copyFileSync(keyFile, tls.keyFile);
    copyFileSync(certFile, tls.certFile);
  };
  use(first);
  const cluster = await TestCluster.start({ clients: "listed", settings: { tls } });
  const page = { https: true, host: HOST };
  expect(await shown(cluster, secure, { ...page, replicas: first })).toBe("hello over https");
  use(second);
  for (const { clientPort } of cluster.file.members) await eventually(() => presents(clientPort, second));
  expect(await shown(cluster, secure, { ...page, replicas: second })).toBe("hello over https");
  // Clients without TLS use the same port.
  expect((await (await cluster.connect()).get("greeting"))?.value).toBe("hello over https");
});

/** Returns true if the port presents this certificate, and null otherwise. */
function presents(port: number, { cert }: MadeCertificate): Promise<true | null> {
  return new Promise((resolve) => {
    const socket = dialTls({ port, host: "127.0.0.1", ca: cert, servername: HOST }, () => resolve(true));
    socket.on("error", () => resolve(null)).on("secureConnect", () => socket.end());
  });
}
