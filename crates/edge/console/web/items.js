// A DynamoDB table's items: scan, query, edit. Items stay in DynamoDB's JSON, which keeps all 38 digits of a number.

import { send, tables } from "./aws.js";
import { openDialog } from "./dialog.js";
import { button, form, h, input, patch, select, table } from "./dom.js";
import { t } from "./words.js";

/**
 * @typedef {Record<string, Record<string, unknown>>} Item
 * @typedef {{AttributeName: string, KeyType: string}[]} KeySchema
 * @typedef {{region: string, TableName: string, keys: string[], typeOf: (name: string) => string,
 *   schemas: Map<string, KeySchema>}} Table
 */

const PAGE_ITEMS = 25;
const COLUMNS_MAX = 12;
const CELL_LETTERS_MAX = 120;
/** No index can have this name. */
const NO_INDEX = "–";

/**
 * @param {string} region
 * @param {string} TableName
 * @returns {Promise<Table>}
 */
async function describe(region, TableName) {
  const { Table } = await send(region, tables("DescribeTable", { TableName }));
  const indexes = [...(Table.GlobalSecondaryIndexes ?? []), ...(Table.LocalSecondaryIndexes ?? [])];
  return {
    region,
    TableName,
    keys: Table.KeySchema.map((/** @type {any} */ key) => key.AttributeName),
    typeOf: (name) =>
      Table.AttributeDefinitions.find((/** @type {any} */ one) => one.AttributeName === name).AttributeType,
    schemas: new Map(
      [{ ...Table, IndexName: NO_INDEX }, ...indexes].map((index) => [index.IndexName, index.KeySchema]),
    ),
  };
}

/**
 * A Query where a partition key is given, else a Scan.
 * @param {Table} table
 * @param {Record<string, string>} values
 * @returns {[string, object]}
 */
function request({ TableName, schemas, typeOf }, { index = NO_INDEX, hash, test, range, end }) {
  const common = {
    TableName,
    Limit: PAGE_ITEMS,
    ...(index === NO_INDEX ? { ConsistentRead: true } : { IndexName: index }),
  };
  if (!hash && range) throw new Error(t("A query needs the partition key."));
  if (!hash) return ["Scan", common];
  const [hashKey, rangeKey] = (schemas.get(index) ?? []).map((key) => key.AttributeName);
  const second = { begins_with: "begins_with(#r, :r)", between: "#r BETWEEN :r AND :e" }[test] ?? `#r ${test} :r`;
  const conditions = {
    KeyConditionExpression: range ? `#h = :h AND ${second}` : "#h = :h",
    ExpressionAttributeNames: { "#h": hashKey, ...(range && { "#r": rangeKey }) },
    ExpressionAttributeValues: {
      ":h": { [typeOf(hashKey)]: hash },
      ...(range && { ":r": { [typeOf(rangeKey)]: range } }),
      ...(range && test === "between" && { ":e": { [typeOf(rangeKey)]: end } }),
    },
  };
  return ["Query", { ...common, ...conditions }];
}

/**
 * @param {Item} item
 * @param {string} name
 */
function cell(item, name) {
  if (!Object.hasOwn(item, name)) return "";
  const [[type, value]] = Object.entries(item[name]);
  const text = type === "NULL" ? "null" : typeof value === "object" ? JSON.stringify(value) : String(value);
  return text.length > CELL_LETTERS_MAX ? `${text.slice(0, CELL_LETTERS_MAX)}…` : text;
}

/**
 * @param {string} region
 * @param {string} name
 */
export function openItems(region, name) {
  const [dialog, results] = [openDialog(t("Items of {name}", { name })), h("div")];
  dialog.attempt(async () => {
    const described = await describe(region, name);
    let reload = () => show({});
    /**
     * @param {Record<string, string>} values
     * @param {Item} [ExclusiveStartKey]
     */
    async function show(values, ExclusiveStartKey) {
      const [action, parameters] = request(described, values);
      const page = await send(region, tables(action, { ...parameters, ExclusiveStartKey }));
      reload = () => show(values, ExclusiveStartKey);
      const next =
        page.LastEvaluatedKey &&
        button(t("Next page"), () => dialog.attempt(() => show(values, page.LastEvaluatedKey)));
      const found = h(
        "p",
        { role: "status" },
        `${action}: ${page.Count === 1 ? t("1 item") : t("{count} items", { count: page.Count })} `,
        next,
      );
      results.replaceChildren(found, itemTable(described, page.Items, edit));
    }
    const edit = (/** @type {Item | undefined} */ item) => openEditor(described, item, () => dialog.attempt(reload));
    const search = searchForm(described, (values) => dialog.attempt(() => show(values)));
    dialog.body.append(
      h(
        "p",
        {},
        button(t("New item"), () => edit(undefined)),
      ),
      search,
      results,
    );
    await reload();
  });
}

/** @type {(table: Table, search: (values: Record<string, string>) => unknown) => HTMLElement} */
function searchForm({ schemas }, search) {
  const chosen = { index: NO_INDEX, test: "=" };
  const choice = (/** @type {keyof chosen} */ name) => ({
    name,
    value: chosen[name],
    onchange: (/** @type {any} */ event) => ((chosen[name] = event.target.value), patch(shown, draw())),
  });
  /** @returns {HTMLElement} */
  const draw = () => {
    const [hashKey, rangeKey] = (schemas.get(chosen.index) ?? []).map((key) => key.AttributeName);
    return form(
      search,
      schemas.size > 1 && select(t("Index"), [...schemas.keys()], choice("index")),
      input(`${t("Partition key")}: ${hashKey}`, { name: "hash", placeholder: t("Empty: all items") }),
      rangeKey && [
        select(t("Condition"), ["=", "<", "<=", ">", ">=", "begins_with", "between"], choice("test")),
        input(`${t("Sort key")}: ${rangeKey}`, { name: "range" }),
        chosen.test === "between" && input(t("Up to"), { name: "end" }),
      ],
      h("button", { class: "main" }, t("Search")),
    );
  };
  const shown = draw();
  return shown;
}

/**
 * @param {Table} described
 * @param {Item[]} items
 * @param {(item: Item) => void} edit
 */
function itemTable({ keys }, items, edit) {
  const names = [...new Set([...keys, ...items.flatMap(Object.keys)])].slice(0, COLUMNS_MAX);
  const row = (/** @type {Item} */ item) => {
    const label = `${t("Edit")} ${keys.map((key) => cell(item, key)).join(" ")}`;
    return [button(t("Edit"), () => edit(item), { "aria-label": label }), ...names.map((name) => cell(item, name))];
  };
  return table([t("Edit"), ...names], items.map(row));
}

/**
 * @param {Table} described
 * @param {Item | undefined} listed None for a new item.
 * @param {() => void} changed
 */
function openEditor({ region, TableName, keys, typeOf }, listed, changed) {
  const dialog = openDialog(listed ? t("Edit item") : t("New item"));
  const keyOf = (/** @type {Item} */ item) => Object.fromEntries(keys.map((key) => [key, item?.[key]]));
  const Key = listed ? keyOf(listed) : Object.fromEntries(keys.map((key) => [key, { [typeOf(key)]: "" }]));
  const write = (/** @type {() => [string, object]} */ call) =>
    dialog.attempt(async () => {
      const [action, parameters] = call();
      await send(region, tables(action, { TableName, ...parameters })).catch((error) => {
        const isOutdated = action !== "PutItem" && /ConditionalCheckFailed/.test(error.code);
        throw isOutdated
          ? new Error(t("{name} has changed since this form was opened. Open it again.", { name: t("The item") }))
          : error;
      });
      dialog.close();
      changed();
    });
  dialog.attempt(async () => {
    // An index may have listed only some of its attributes.
    const item = listed ? (await send(region, tables("GetItem", { TableName, Key, ConsistentRead: true }))).Item : Key;
    if (!item) throw new Error(t("This item has been deleted."));
    const save = (/** @type {Record<string, string>} */ { json }) =>
      write(() => {
        const Item = JSON.parse(json);
        if (listed && isEqual(keyOf(Item), Key)) return ["UpdateItem", { Key, ...update(keys, item, Item) }];
        // Another key must not overwrite another item.
        return ["PutItem", { Item, Expected: expected({}, keys) }];
      });
    const confirmDeletion = () => {
      const question = openDialog(t("Delete item"));
      const remove = () => {
        question.close();
        write(() => ["DeleteItem", { Key, Expected: expected(item, Object.keys(item)) }]);
      };
      const name = keys.map((key) => cell(item, key)).join(" ");
      question.body.append(
        h("p", {}, t("This deletes {name} with all its data.", { name })),
        button(t("Delete"), remove, { class: "danger" }),
      );
    };
    const text = h("textarea", { name: "json", rows: 16, spellcheck: "false" }, JSON.stringify(item, null, 2));
    dialog.body.append(
      form(
        save,
        h("label", { class: "wide" }, h("span", {}, "DynamoDB JSON"), text),
        h("button", { class: "main" }, t("Save")),
        listed && button(t("Delete item"), confirmDeletion, { class: "danger" }),
      ),
    );
    text.focus();
  });
}

/** @type {(one: unknown, other: unknown) => boolean} */
function isEqual(one, other) {
  return JSON.stringify(one) === JSON.stringify(other);
}

/**
 * The condition that these attributes are as in the item. Unlike an expression, it takes any number of them.
 * @type {(item: Item, names: string[]) => object}
 */
function expected(item, names) {
  return Object.fromEntries(
    names.map((name) => [name, Object.hasOwn(item, name) ? { Value: item[name] } : { Exists: false }]),
  );
}

/**
 * Writes only the attributes that the user has changed, and only if nobody else has changed those.
 * @type {(keys: string[], before: Item, after: Item) => object}
 */
function update(keys, before, after) {
  const names = Object.keys({ ...before, ...after }).filter((name) => !isEqual(before[name], after[name]));
  const change = (/** @type {string} */ name) =>
    Object.hasOwn(after, name) ? { Action: "PUT", Value: after[name] } : { Action: "DELETE" };
  return {
    AttributeUpdates: Object.fromEntries(names.map((name) => [name, change(name)])),
    Expected: expected(before, [...keys, ...names]),
  };
}
