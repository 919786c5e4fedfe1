// The form of a scan or query, and its request.

import { list, tables } from "../aws.js";
import { button, form, h, input, select } from "../dom.js";
import { redraw } from "../state.js";
import { t } from "../words.js";

/** @typedef {Record<string, string>} Search The form's values. */

/** No index can have this name. */
const NO_INDEX = "–";
const COMPARISONS = ["=", "<", "<=", ">", ">=", "begins_with"];
const OPERATORS = [...COMPARISONS, "<>", "contains", "attribute_exists", "attribute_not_exists"];

/** @type {(table: any) => any[]} */
export const indexesOf = (table) => [...list(table.GlobalSecondaryIndexes), ...list(table.LocalSecondaryIndexes)];

/** @type {(table: any, index?: string, role?: string) => string[]} The names of the key attributes. */
export const keysOf = (table, index, role) =>
  list((indexesOf(table).find(({ IndexName }) => IndexName === index) ?? table).KeySchema)
    .filter(({ KeyType }) => !role || KeyType === role)
    .map(({ AttributeName }) => AttributeName);

/** @type {(table: any, name: string) => string} */
export const typeOf = (table, name) =>
  list(table.AttributeDefinitions).find(({ AttributeName }) => AttributeName === name)?.AttributeType;

/** @type {(search: Search) => string[]} */
const filterNumbers = (search) => Object.keys(search).flatMap((name) => name.match(/^attribute(\d+)$/)?.[1] ?? []);

/** @type {(table: any, search: Search) => import("../aws.js").Call} A Query if a key is given, or else a Scan. */
export function request(table, search) {
  const { index = NO_INDEX, test = "=", end = "" } = search;
  /** @type {Record<string, unknown>[]} */
  const [names, values] = [{}, {}];
  /** @type {(all: Record<string, unknown>, sign: string, value: unknown) => string} */
  const bind = (all, sign, value) => {
    const placeholder = `${sign}p${Object.keys(all).length}`;
    all[placeholder] = value;
    return placeholder;
  };
  /** @type {(name: string, operator: string, text?: string, type?: string) => string} */
  const term = (name, operator, text = "", type = typeOf(table, name)) => {
    const path = bind(names, "#", name);
    if (operator.startsWith("attribute_")) return `${operator}(${path})`;
    const value = bind(values, ":", { [type]: type === "BOOL" ? JSON.parse(text.toLowerCase()) : text });
    if (operator === "between") return `${path} BETWEEN ${value} AND ${bind(values, ":", { [type]: end })}`;
    return /^\w/.test(operator) ? `${operator}(${path}, ${value})` : `${path} ${operator} ${value}`;
  };
  const [hash, range] = ["HASH", "RANGE"].map((role) =>
    keysOf(table, index, role).filter((name) => search[`key.${name}`]),
  );
  if (hash.length + range.length > 0 && hash.length < keysOf(table, index, "HASH").length)
    throw new Error(t("A query needs the partition key."));
  const keys = [...hash, ...range].map((name) => term(name, name === range.at(-1) ? test : "=", search[`key.${name}`]));
  const filters = filterNumbers(search)
    .filter((at) => search[`attribute${at}`])
    .map((at) => term(search[`attribute${at}`], search[`operator${at}`], search[`value${at}`], search[`type${at}`]));
  return tables(keys.length > 0 ? "Query" : "Scan", {
    TableName: table.TableName,
    ...(index === NO_INDEX ? { ConsistentRead: true } : { IndexName: index }),
    KeyConditionExpression: keys.join(" AND "),
    FilterExpression: filters.join(" AND "),
    ScanIndexForward: keys.length > 0 ? !search.descending : null,
    ExpressionAttributeNames: Object.keys(names).length > 0 ? names : null,
    ExpressionAttributeValues: Object.keys(values).length > 0 ? values : null,
  });
}

/** @type {(table: any, draft: Search, submit: (search: Search) => unknown) => HTMLElement} Choices go into `draft` at once. */
export function searchForm(table, draft, submit) {
  const set = (/** @type {string} */ name, /** @type {string} */ value) => ((draft[name] = value), redraw());
  /** @type {(label: string, name: string, choices: string[]) => HTMLElement} */
  const choice = (label, name, choices) =>
    h(
      "div",
      { "data-key": name },
      select(label, choices, { name, value: draft[name], onchange: (event) => set(name, event.target.value) }),
    );
  /** @type {(label: string, name: string, placeholder?: string) => HTMLElement} */
  const text = (label, name, placeholder) =>
    h("div", { "data-key": name }, input(label, { name, value: draft[name], placeholder }));
  const indexes = indexesOf(table).map(({ IndexName }) => IndexName);
  const range = keysOf(table, draft.index, "RANGE");
  const numbers = filterNumbers(draft);
  const filter = (/** @type {string} */ at) =>
    h(
      "div",
      { "class": "row filter", "role": "group", "aria-label": t("Filter"), "data-key": at },
      text(t("Attribute"), `attribute${at}`),
      choice(t("Operator"), `operator${at}`, OPERATORS),
      choice(t("Type"), `type${at}`, ["S", "N", "B", "BOOL"]),
      text(t("Value"), `value${at}`),
      button(t("Remove"), () => (delete draft[`attribute${at}`], redraw())),
    );
  return form(
    submit,
    indexes.length > 0 && choice(t("Index"), "index", [NO_INDEX, ...indexes]),
    keysOf(table, draft.index, "HASH").map((name) =>
      text(`${t("Partition key")}: ${name}`, `key.${name}`, t("Empty: all items")),
    ),
    range.length > 0 && [
      choice(range.length > 1 ? t("Condition on the last given value") : t("Condition"), "test", [
        ...COMPARISONS,
        "between",
      ]),
      range.map((name) => text(`${t("Sort key")}: ${name}`, `key.${name}`)),
      draft.test === "between" && text(t("Up to"), "end"),
      h(
        "label",
        { class: "checkbox" },
        h("span", {}, t("Descending")),
        h("input", { name: "descending", type: "checkbox", checked: Boolean(draft.descending) }),
      ),
    ],
    numbers.map(filter),
    h("button", { class: "main" }, t("Search")),
    button(t("Add a filter"), () => set(`attribute${Math.max(0, ...numbers.map(Number)) + 1}`, "")),
  );
}
