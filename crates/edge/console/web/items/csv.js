// Items as CSV. An apostrophe stands before each value that a spreadsheet would run as a formula, round, or take for a number.

import { h } from "../dom.js";
import { columnsOf, textOf } from "./values.js";

const EXACT_DIGITS_MAX = 15;

/** @type {(text: string, isNumber?: boolean) => string} */
function field(text, isNumber) {
  const changes = isNumber
    ? text.replace(/\D/g, "").length > EXACT_DIGITS_MAX
    : /^\s*['=+\-@＝＋－＠\t\r]|^[\d\s.,:/%-]+(e[+-]?\d+)?$|^(true|false)$/i.test(text);
  return `"${changes ? "'" : ""}${text.replaceAll('"', '""')}"`;
}

/** @type {(name: string, keys: string[], items: import("./values.js").Item[]) => void} */
export function downloadCsv(name, keys, items) {
  const columns = columnsOf(keys, items);
  const rows = items.map((item) =>
    columns.map((column) => field(textOf(item, column), Boolean(item[column]?.N) || item[column]?.BOOL != null)),
  );
  const lines = [columns.map((column) => field(column)), ...rows].map((fields) => `${fields.join(",")}\r\n`);
  // Excel needs the byte order mark to read UTF-8.
  const href = URL.createObjectURL(new Blob(["\ufeff", ...lines], { type: "text/csv" }));
  h("a", { href, download: `${name}.csv` }).click();
  URL.revokeObjectURL(href);
}
