// DynamoDB's typed values as plain text and plain JSON. Numbers stay text throughout, which keeps all 38 digits.

/** @typedef {Record<string, any>} Value */
/** @typedef {Record<string, Value>} Item */

/** @type {(value: Value, indent?: string) => string} With an indent, each attribute has a line. */
export function toPlain(value, indent) {
  const [[type, inner]] = Object.entries(value);
  if (type === "N") return inner;
  if (type === "NULL") return "null";
  if (typeof inner !== "object") return JSON.stringify(inner);
  if (Array.isArray(inner))
    return `[${inner.map((one) => toPlain(type === "L" ? one : { [type[0]]: one }, indent)).join(", ")}]`;
  const deeper = indent === undefined ? undefined : `${indent}  `;
  const parts = Object.entries(inner).map(([name, one]) => `${JSON.stringify(name)}: ${toPlain(one, deeper)}`);
  return deeper && parts.length > 0 ? `{\n${deeper}${parts.join(`,\n${deeper}`)}\n${indent}}` : `{${parts.join(", ")}}`;
}

/** @type {(marked: any, before?: Value) => Value} */
function typed(marked, before = {}) {
  if (marked === null) return { NULL: true };
  if (typeof marked === "boolean") return { BOOL: marked };
  if (typeof marked === "string") return { [marked[0] === "S" && "B" in before ? "B" : marked[0]]: marked.slice(1) };
  if (!Array.isArray(marked)) {
    const entries = Object.entries(marked).map(([name, one]) => [name.slice(1), typed(one, before.M?.[name.slice(1)])]);
    return { M: Object.fromEntries(entries) };
  }
  const set = ["SS", "NS", "BS"].find((type) => type in before);
  const fits = (/** @type {unknown} */ one) => typeof one === "string" && one[0] === (set === "NS" ? "N" : "S");
  return set && marked.every(fits)
    ? { [set]: marked.map((one) => one.slice(1)) }
    : { L: marked.map((one) => typed(one)) };
}

/** @type {(text: string, before: Value) => Value} Sets and binary values keep their types, except inside lists. */
export function fromPlain(text, before) {
  // Its errors name positions in the user's own text.
  JSON.parse(text);
  const mark = (/** @type {string} */ token) => (token[0] === '"' ? `"S${token.slice(1)}` : `"N${token}"`);
  return typed(JSON.parse(text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, mark)), before);
}

/** @type {(item: Item, name: string) => string} */
export const textOf = (item, name) =>
  Object.hasOwn(item, name) ? (item[name].S ?? item[name].B ?? toPlain(item[name])) : "";

/** @type {(keys: string[], items: Item[]) => string[]} */
export const columnsOf = (keys, items) => [...new Set([...keys, ...[...new Set(items.flatMap(Object.keys))].sort()])];

/** @type {(item: Item, names: string[]) => Item} */
export const pick = (item, names) => Object.fromEntries(names.map((name) => [name, item?.[name]]));
