// Tier: slow-unit
/** `kv restore --format`. */
import { writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { newCluster } from "../commands/fake-cluster.ts";

const BEFORE = "app/a\t1\napp/b\t2\napp/c\t3\nother\t4\n";

async function deployed(): Promise<ReturnType<typeof newCluster>> {
  const cluster = newCluster();
  await cluster.kv("import - --format yaml --plain-keys", 'app: {a: "1", b: "2", c: "3"}\nother: "4"');
  return cluster;
}

test("a restore makes the prefix equal to the file, after a preview of the same changes", async () => {
  const { kv, folder, listed } = await deployed();
  writeFileSync(folder.in("app.yaml"), "a: 1\nb: 5\nd:\n  e: [6]\n");
  const restore = `restore ${folder.in("app.yaml")} --format yaml --prefix app/`;
  const changes = "create\tapp/.kv-types\nchange\tapp/b\ndelete\tapp/c\ncreate\tapp/d/.kv-types\ncreate\tapp/d/e\n";
  expect((await kv(`${restore} --dry-run`)).out).toContain(`${changes}dry run`);
  expect(await kv(restore)).toMatchObject({ code: 2, err: expect.stringContaining("--yes") });
  expect(await listed()).toBe(BEFORE);
  expect((await kv(`${restore} --yes`)).out).toContain(`${changes}restored`);
  expect(await listed()).toContain("\napp/a\t1\napp/b\t5\napp/d/.kv-types\t[]\napp/d/e\t[6]\nother\t4\n");
});

test.for([
  ["yaml", "", "no settings"],
  ["yaml", "# a: 1\n---\n", "no settings"],
  ["env", "\n", "no settings"],
  ["json", "{}", "no settings"],
  ["yaml", "a: 1\nb: 2", "may be cut short"],
  ["env", "a=1\nb=", "may be cut short"],
  ["json", "", "it is empty"],
  ["json", '{"a":"1",', "at the end of the text"],
  ["env", `a=1\n${"b".repeat(4_095)}=2\n`, "maximum is 4096"],
  ["yaml", "404: Not Found\n", "none of the present keys"],
  ["json", '{"key":"app/a","value":"1"}\n', "none of the present keys"],
  ["json", '{"key":"app/a","value":"1"}\n{"key":"app/b","value":"2"}\n', "without --format"],
] as const)("the %s input of case %# is refused by the preview and by --yes", async ([format, input, why]) => {
  const { kv, listed } = await deployed();
  for (const flag of ["--dry-run", "--yes"]) {
    const refused = { code: 2, out: "", err: expect.stringContaining(why) };
    expect(await kv(`restore - --format ${format} --prefix app/ ${flag}`, input)).toMatchObject(refused);
  }
  expect(await listed()).toBe(BEFORE);
});

test("all keys are replaced with --delete-missing", async () => {
  const { kv, listed } = await deployed();
  await kv("restore - --format env --prefix app/ --yes --delete-missing", "z=1\n");
  expect(await listed()).toBe("app/z\t1\nother\t4\n");
});

test.for([
  ["env", "a=1\nb=2\nc=4", ""],
  ["env", "a=1", " --keep-new"],
  ["env", "a=1", " --delete-missing"],
  ["json", '{"a":1}', ""],
] as const)("the %s file %j needs no final newline%s", async ([format, input, flags]) => {
  const { kv } = await deployed();
  expect(await kv(`restore - --format ${format} --prefix app/ --yes${flags}`, input)).toMatchObject({
    code: 0,
    err: "",
  });
});

test("a restore from a configuration without --format names that option", async () => {
  const { err } = await newCluster().kv("restore - --prefix app/ --yes", "a: 1\n");
  expect(err).toContain("use --format yaml");
});

test.for([
  ["env", "a=1\nb="],
  ["yaml", "a: 1\nb: "],
])("an unfinished last line in %s empties no value", async ([format, input]) => {
  const { kv, listed } = await deployed();
  for (const verb of ["import", "restore --keep-new --yes"]) {
    const line = `${verb} - --format ${format} --prefix`;
    expect(await kv(`${line} app/`, input)).toMatchObject({ code: 2, err: expect.stringContaining("empty app/b") });
  }
  expect(await listed()).toBe(BEFORE);
  for (const verb of ["import", "restore --yes"])
    expect(await kv(`${verb} - --format ${format} --prefix new/`, input)).toMatchObject({ code: 0 });
  expect(await kv(`import - --format ${format} --prefix app/`, `${input}\n`)).toMatchObject({ code: 0 });
});

test("a prefix without a separator deletes no keys of its neighbours", async () => {
  const { kv, listed } = await deployed();
  const refused = { code: 2, err: expect.stringContaining("write ap/") };
  expect(await kv("restore - --format yaml --prefix ap --yes", "p/a: 1\n")).toMatchObject(refused);
  expect(await listed()).toBe(BEFORE);
});

test("--delete-missing undoes an import into an empty prefix", async () => {
  const { kv, listed } = await deployed();
  await kv("import - --format env --prefix new/", "a=1\n");
  const line = "restore --prefix new/ --revision 1 --yes";
  expect(await kv(line)).toMatchObject({ code: 2, err: expect.stringContaining("add --delete-missing") });
  expect(await kv(`${line} --delete-missing`)).toMatchObject({ code: 0 });
  expect(await listed()).toBe(BEFORE);
});

test("a rule is not restored as a key that protects nothing", async () => {
  const { kv } = newCluster();
  const [line, file] = ["restore - --prefix .quorate/ --yes", '{"key":".quorate/rule/acl/","value":"joint"}\n'];
  expect(await kv(line, file)).toMatchObject({ code: 4, err: expect.stringContaining("kv rule set") });
  expect(await kv(`${line} --skip-forbidden`, file)).toMatchObject({ code: 0 });
  expect((await kv("count")).out).toBe("0\n");
});

test("a name with an invisible character survives an export and its deploy", async () => {
  const { kv } = newCluster();
  await kv("restore - --format yaml --prefix a/ --yes", '"x\\u200by": 1\n');
  const { out } = await kv("export --format yaml --prefix a/");
  expect(await kv("restore - --format yaml --prefix a/ --dry-run --exit-code", out)).toMatchObject({ code: 0 });
});
