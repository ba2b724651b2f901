/**
 * Tables of binary layouts for docs/reference/client-protocol.md. Each row has an example value. The rows are joined,
 * and must equal what the product's encoder returns, so a table cannot differ from the code.
 */
import { bytesOf, concat, hex, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import { Writer } from "../../protocol/base/layout.ts";
import type { Address } from "../../protocol/membership/reconfiguration.ts";

export interface Field {
  readonly type: string;
  readonly meaning: string;
  readonly bytes: Uint8Array;
}

/** Digests are latin1 strings in the code. */
type Bytes = Uint8Array | string;

const binary = (value: Bytes): Uint8Array => (typeof value === "string" ? bytesOf(value) : value);

function numberField(type: "u8" | "u32" | "u53"): (value: number, meaning?: string) => Field {
  return (value, meaning = `${value}`) => ({ type, meaning, bytes: new Writer()[type](value).finish() });
}

/** Without a `meaning`, the value is a constant. */
export const u8 = numberField("u8");
export const u32 = numberField("u32");
export const u53 = numberField("u53");

export function fixed(value: Bytes, meaning: string): Field {
  return { type: `${value.length} bytes`, meaning, bytes: binary(value) };
}

export function ascii(text: string): Field {
  return fixed(utf8(text), `\`${text}\``);
}

export function sized(value: Bytes, meaning: string): Field {
  return { type: "sized", meaning, bytes: new Writer().bytes(binary(value)).finish() };
}

export function tag(text: string, cluster: string): Field {
  return {
    type: "tag",
    meaning: `\`${text}\``,
    bytes: concat([Uint8Array.of(text.length), utf8(text), bytesOf(cluster)]),
  };
}

/** A field whose size follows from other fields. */
export function variable(type: string, value: Bytes, meaning: string): Field {
  return { type, meaning, bytes: binary(value) };
}

export function describeAddress({ host, clientPort, peerPort, adminPort }: Address): Field {
  return variable(
    "address",
    joined([u8(host.length), ascii(host), u32(clientPort), u32(peerPort), u32(adminPort)]),
    "",
  );
}

/** A u8 or u32 count, then that many items. */
export function counted(count: "u8" | "u32", items: readonly (readonly Field[])[], meaning: string): Field {
  const types = items[0]?.map((field) => field.type).join(", ");
  const bytes = concat([new Writer()[count](items.length).finish(), ...items.map(joined)]);
  return { type: `${count} count × (${types})`, meaning, bytes };
}

export function joined(fields: readonly Field[]): Uint8Array {
  return concat(fields.map(({ bytes }) => bytes));
}

export function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  return [
    `| ${head.join(" | ")} |`,
    `|${"---|".repeat(head.length)}`,
    ...rows.map((row) => `| ${row.join(" | ")} |`),
  ].join("\n");
}

/** @throws Error unless both are equal */
export function requireEqual(documented: Bytes, encoded: Bytes): void {
  if (sameBytes(binary(documented), binary(encoded))) return;
  throw new Error(`the client protocol's page describes ${hex(documented)}, but the code produces ${hex(encoded)}`);
}

/** @throws Error unless the fields are exactly the encoded bytes */
export function layout(fields: readonly Field[], encoded: Uint8Array): string {
  requireEqual(joined(fields), encoded);
  return table(
    ["type", "content"],
    fields.map(({ type, meaning }) => [type, meaning]),
  );
}

export function formatVectors(values: Readonly<Record<string, Bytes>>): string {
  const lines = Object.entries(values).flatMap(([name, value]) => [
    `# ${name}`,
    ...(hex(value).match(/.{1,128}/g) ?? []),
  ]);
  return ["```text", ...lines, "```"].join("\n");
}
