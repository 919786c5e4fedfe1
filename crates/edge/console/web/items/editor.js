// The dialog that shows, edits and deletes one item, as plain JSON or with its types.

import { send, tables } from "../aws.js";
import { openDialog } from "../dialog.js";
import { button, form, h } from "../dom.js";
import { may } from "../permissions.js";
import { t } from "../words.js";
import { keysOf, typeOf } from "./search.js";
import { fromPlain, pick, textOf, toPlain } from "./values.js";

/** @typedef {import("./values.js").Item} Item */

/** @type {(M: Item) => boolean} */
const fitsPlain = (M) => isEqual(fromPlain(toPlain({ M }), { M }), { M });

/** @type {(dialog: import("../dialog.js").Dialog, item: Item, isWritable: boolean) => {fields: HTMLElement[], read: () => Item}} */
function itemText(dialog, item, isWritable) {
  let isPlain = localStorage.getItem("plain") === "true" && fitsPlain(item);
  const shown = () => (isPlain ? toPlain({ M: item }, "") : JSON.stringify(item, null, 2));
  const text = /** @type {HTMLTextAreaElement} */ (
    h("textarea", { "aria-label": t("The item"), "rows": 16, "spellcheck": "false", "readonly": !isWritable }, shown())
  );
  const read = () => (isPlain ? fromPlain(text.value, { M: item }).M : JSON.parse(text.value));
  const onchange = (/** @type {any} */ { target }) =>
    dialog.attempt(async () => {
      target.checked = isPlain;
      item = read();
      if (!fitsPlain(item))
        throw new Error(t("Plain JSON cannot show the types of this item, such as a set inside a list."));
      target.checked = isPlain = !isPlain;
      localStorage.setItem("plain", String(isPlain));
      text.value = shown();
    });
  const choice = h(
    "label",
    { class: "checkbox" },
    h("span", {}, t("Plain JSON")),
    h("input", { type: "checkbox", checked: isPlain, onchange }),
  );
  return { fields: [choice, h("label", { class: "wide" }, text)], read };
}

/**
 * @param {string} region
 * @param {any} table Its description.
 * @param {Item | undefined} listed None for a new item.
 * @param {() => void} changed
 */
export function openEditor(region, table, listed, changed) {
  const { TableName } = table;
  const keys = keysOf(table);
  const isWritable = !listed || may("dynamodb:UpdateItem");
  const dialog = openDialog(!isWritable ? t("The item") : listed ? t("Edit item") : t("New item"));
  const keyOf = (/** @type {Item} */ item) => pick(item, keys);
  const Key = listed
    ? keyOf(listed)
    : Object.fromEntries(keys.map((key) => [key, { [typeOf(table, key)]: typeOf(table, key) === "N" ? "0" : "" }]));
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
    const { fields, read } = itemText(dialog, item, isWritable);
    const save = () =>
      write(() => {
        const Item = read();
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
      const name = keys.map((key) => textOf(item, key)).join(" ");
      question.body.append(
        h("p", {}, t("This deletes {name} with all its data.", { name })),
        button(t("Delete"), remove, { class: "danger" }),
      );
    };

    dialog.body.append(
      form(
        save,
        fields,
        isWritable && h("button", { class: "main" }, t("Save")),
        listed && may("dynamodb:DeleteItem") && button(t("Delete item"), confirmDeletion, { class: "danger" }),
      ),
    );
    dialog.body.querySelector("textarea")?.focus();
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
