// A table's items, by a search that is part of the URL, or by PartiQL.

import { list, send, tables } from "../aws.js";
import { button, form, h, table } from "../dom.js";
import { downloadCsv } from "../items/csv.js";
import { openEditor } from "../items/editor.js";
import { keysOf, request, searchForm } from "../items/search.js";
import { columnsOf, pick, textOf, toPlain } from "../items/values.js";
import { loaded, reload } from "../loaded.js";
import { hint, href, panel, row } from "../parts.js";
import { may } from "../permissions.js";
import { attempt, redraw } from "../state.js";
import { sentence, t } from "../words.js";

/**
 * @typedef {import("../items/values.js").Item} Item
 * @typedef {{action: string, items: Item[], next?: unknown}} Page
 * @typedef {(start: unknown, limit?: number) => Promise<Page>} Reader
 */

const PAGE_ITEMS = 25;
const PAGE_CALLS_MAX = 40;
const CELL_LETTERS_MAX = 120;
const EXPORT_BYTES_MAX = 100e6;

/** The state of one visit to one URL. `starts` has the start of each page after the first. */
const newVisit = () => ({
  id: Math.random(),
  hash: location.hash,
  starts: /** @type {unknown[]} */ ([]),
  draft: /** @type {Record<string, string> | null} */ (null),
  select: "",
  outcome: "",
  problem: "",
  isBusy: false,
});
let latest = newVisit();
const visit = () => (latest.hash === location.hash ? latest : (latest = newVisit()));
addEventListener("hashchange", visit);

/** @type {(described: any, read: Reader) => Promise<void>} */
async function exportAll(described, read) {
  const own = visit();
  const pages = [];
  own.isBusy = true;
  redraw();
  try {
    for (let start, bytes = 0; start || pages.length === 0;) {
      const { items, next } = await read(start);
      pages.push(items);
      start = next;
      bytes += JSON.stringify(items).length;
      if (bytes > EXPORT_BYTES_MAX)
        throw new Error(t("These are more than 100 MB. Narrow the search, or use ExportTableToPointInTime."));
    }
    downloadCsv(described.TableName, keysOf(described), pages.flat());
  } finally {
    own.isBusy = false;
  }
}

/** @type {(region: string, described: any, items: Item[]) => HTMLElement} */
function itemTable(region, described, items) {
  const keys = keysOf(described);
  const hasKeys = keys.length > 0 && items.every((item) => keys.every((key) => Object.hasOwn(item, key)));
  const columns = columnsOf(hasKeys ? keys : [], items);
  const verb = ["dynamodb:UpdateItem", "dynamodb:DeleteItem"].map(may).includes(true) ? t("Edit") : t("View");
  const cut = (/** @type {string} */ text) =>
    text.length > CELL_LETTERS_MAX
      ? h("span", { title: text.slice(0, 2_000) }, `${text.slice(0, CELL_LETTERS_MAX)}…`)
      : text;
  const cells = (/** @type {Item} */ item) => [
    hasKeys &&
      may("dynamodb:GetItem") &&
      button(verb, () => openEditor(region, described, item, reload), {
        "aria-label": [verb, ...keys.map((key) => textOf(item, key))].join(" "),
      }),
    ...columns.map((name) => cut(textOf(item, name))),
  ];
  return h("div", { class: "items" }, table(["", ...columns], items.map(cells)));
}

/** @type {(region: string, described: any, read: Reader) => import("../dom.js").Child} Reads cost capacity, so nothing polls. */
function results(region, described, read) {
  const { id, starts, select, isBusy } = visit();
  const draw = (/** @type {Page} */ { action, items, next }) => [
    row(
      h(
        "p",
        { role: "status", class: "grows" },
        `${action}: ${items.length === 1 ? t("1 item") : t("{count} items", { count: items.length })}`,
        (starts.length > 0 || Boolean(next)) && ` · ${t("page {number}", { number: starts.length + 1 })}`,
      ),
      button(t("Previous page"), () => (starts.pop(), redraw()), { disabled: starts.length === 0 }),
      button(t("Next page"), () => (starts.at(-1) !== next && starts.push(next), redraw()), { disabled: !next }),
      button(t("Export as CSV"), () => attempt(() => exportAll(described, read)), { disabled: isBusy }),
    ),
    items.length > 0
      ? itemTable(region, described, items)
      : hint(next ? t("No matches so far. The next page continues the search.") : t("There are none.")),
  ];
  const start = starts.at(-1);
  return loaded(`items ${id} ${select} ${JSON.stringify(start)}`, () => read(start, PAGE_ITEMS), draw, Infinity);
}

/** @type {import("../kinds/kinds.js").Tab} */
export function itemsTab({ id, described }, region) {
  const search = Object.fromEntries(new URLSearchParams(location.hash.split("/")[5]));
  const own = visit();
  own.draft ??= { ...search };
  const submit = (/** @type {Record<string, string>} */ values) => {
    location.hash = `${href("resources", region, "table", id, "items")}/${new URLSearchParams(Object.entries(values).filter(([, value]) => value))}`;
    own.starts.length = 0;
    reload();
  };
  /** @type {Reader} */
  const read = async (ExclusiveStartKey, limit) => {
    const { action, parameters } = request(described, search);
    // Limit counts before the filter. One item more shows whether there is another page.
    const Limit = limit && !parameters.FilterExpression ? limit + 1 : null;
    const { Items, LastEvaluatedKey } = await send(region, tables(action, { ...parameters, ExclusiveStartKey, Limit }));
    const items = Items.slice(0, limit);
    const keys = [...keysOf(described), ...keysOf(described, search.index)];
    return { action, items, next: Items.length > items.length ? pick(items.at(-1), keys) : LastEvaluatedKey };
  };
  return panel(
    t("Items"),
    h("div", { "data-key": own.id }, searchForm(described, own.draft, submit)),
    h(
      "p",
      {},
      may("dynamodb:PutItem") && button(t("New item"), () => openEditor(region, described, undefined, reload)),
    ),
    results(region, described, read),
  );
}

/** @type {import("../kinds/kinds.js").Tab} A statement may write, so it is never part of the URL, and only a SELECT is sent again. */
export function partiqlTab({ id, described }, region) {
  const own = visit();
  const submit = async (/** @type {Record<string, string>} */ { Statement }) => {
    if (own.isBusy) return;
    const isSelect = /^(\s|--.*\n)*select\b/i.test(Statement);
    Object.assign(own, { starts: [], select: isSelect ? Statement : "", outcome: "", problem: "", isBusy: !isSelect });
    reload();
    if (isSelect) return;
    await send(region, tables("ExecuteStatement", { Statement })).then(
      ({ Items }) => (own.outcome = [t("The statement has run."), ...list(Items).map((M) => toPlain({ M }))].join(" ")),
      (error) => (own.problem = sentence(error)),
    );
    own.isBusy = false;
    redraw();
  };
  const Statement = own.select;
  /** @type {Reader} */
  const read = async (NextToken, limit) => {
    // Limit counts before the WHERE clause, so a page may take several calls.
    const page = { action: "SELECT", items: /** @type {Item[]} */ ([]), next: NextToken };
    for (
      let calls = 0;
      calls === 0 || (page.next && page.items.length < (limit ?? 0) && calls < PAGE_CALLS_MAX);
      calls++
    ) {
      const answer = await send(region, tables("ExecuteStatement", { Statement, NextToken: page.next, Limit: limit }));
      page.items = page.items.concat(answer.Items);
      page.next = answer.NextToken;
    }
    return page;
  };
  // A statement may name another table, whose items must not be edited as this one's.
  const source = { TableName: described.TableName };
  const text = h(
    "textarea",
    { "name": "Statement", "aria-label": t("Statement"), "rows": 4, "spellcheck": "false" },
    `SELECT * FROM "${id}"`,
  );
  return panel(
    "PartiQL",
    form(
      submit,
      h("label", { class: "wide" }, text),
      may("dynamodb:PartiQLSelect") && h("button", { class: "main" }, t("Run")),
    ),
    h("p", { class: "problem", role: "alert" }, own.problem),
    h("p", { role: "status" }, own.outcome),
    Statement && results(region, source, read),
  );
}
