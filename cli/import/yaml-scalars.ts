/**
 * The JSON text of a YAML scalar whose type the file declares, by a tag or by `%YAML`. Every reader and every export
 * takes that text for the same value, without the declaration. No digit is rounded.
 */

export type YamlVersion = "1.1" | "1.2";
export type ScalarType = "bool" | "int" | "float";

/** Converting a base takes more than linear time. */
const CONVERTED_LENGTH_MAX = 200;

/** From the type repository of YAML 1.1, and the core schema of YAML 1.2. */
const SPELLINGS: Record<YamlVersion, Record<ScalarType, RegExp>> = {
  "1.1": {
    bool: /^([yYnN]|[Yy]es|YES|[Nn]o|NO|[Tt]rue|TRUE|[Ff]alse|FALSE|[Oo]n|ON|[Oo]ff|OFF)$/,
    int: /^[-+]?(0b_*[01][01_]*|0x_*[\da-fA-F][\da-fA-F_]*|0[0-7_]*|[1-9][\d_]*(:[0-5]?\d)*)$/,
    float: /^[-+]?((\d[\d_]*\.|\.\d)[\d_]*([eE][-+]\d+)?|\d[\d_]*(:[0-5]?\d)+\.[\d_]*)$/,
  },
  "1.2": {
    bool: /^([Tt]rue|TRUE|[Ff]alse|FALSE)$/,
    int: /^([-+]?\d+|0o[0-7]+|0x[\da-fA-F]+)$/,
    float: /^[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d+)?$/,
  },
};

/** For a scalar without quotes or a tag. Null unless it is a boolean or a finite number. */
export function jsonOfPlain(source: string, version: YamlVersion): string | null {
  return jsonAs("bool", source, version) ?? jsonAs("int", source, version) ?? jsonAs("float", source, version);
}

/** Null if the scalar is not of that type, or if the versions that may apply disagree, as on `!!int 010`. */
export function jsonOfTagged(type: ScalarType, source: string, version: YamlVersion | null): string | null {
  const [older, newer] = [jsonAs(type, source, "1.1"), jsonAs(type, source, "1.2")];
  if (version === "1.1") return older ?? newer;
  return version === null && older !== null && newer !== null && older !== newer ? null : (newer ?? older);
}

function jsonAs(type: ScalarType, source: string, version: YamlVersion): string | null {
  if (type === "int" && /^-?[1-9]\d*$/.test(source)) return source;
  if (source.length > CONVERTED_LENGTH_MAX || !SPELLINGS[version][type].test(source)) return null;
  if (type === "bool") return String(/^(y|t|on)/i.test(source));
  const digits = source.replace(/^[-+]|_/g, "");
  const sign = source.startsWith("-") ? "-" : "";
  if (type === "int") {
    const size = integerOf(version === "1.1" ? digits.replace(/^0(?=\d)/, "0o") : digits);
    return size === 0n ? "0" : sign + size;
  }
  const [mantissa = "", exponent] = digits.split(/e/i);
  const [whole = "", fraction] = mantissa.split(".");
  // YAML 1.1 needs the point, and the sign of an exponent.
  return `${sign}${integerOf(whole)}.${fraction || "0"}${exponent ? `e${exponent.replace(/^(?=\d)/, "+")}` : ""}`;
}

/** Colons separate digits of base 60. */
function integerOf(digits: string): bigint {
  return digits.split(":").reduce((sum, part) => sum * 60n + BigInt(part), 0n);
}
