// A form that ends in calls of AWS's APIs.

import { send } from "./aws.js";
import { openDialog } from "./dialog.js";
import { button, form, h, patch } from "./dom.js";
import { refresh, reload } from "./loaded.js";
import { snippet } from "./parts.js";
import { may } from "./permissions.js";
import { command, terraform } from "./scripts.js";
import { announce } from "./state.js";
import { sentence, t } from "./words.js";

/**
 * @typedef {import("./aws.js").Call} Call
 * @typedef {Record<string, any>} Values
 *
 * @typedef {object} Field
 * @property {string} label
 * @property {any} [value] A number or a boolean gives a field of that type.
 * @property {string} [type]
 * @property {string} [empty] The meaning of no value. Without one, the field is required.
 * @property {(values: Values) => Promise<string[]> | string[] | Record<string, string>} [choices] They may depend on earlier choices.
 * @property {(values: Values) => boolean} [when]
 *
 * @typedef {object} Task
 * @property {string} title
 * @property {string} [note] Its effect, and whom it interrupts.
 * @property {Record<string, Field>} [fields]
 * @property {string} [destroys] The name that the user must type.
 * @property {(values: Values) => boolean} [unless] Whether these values destroy nothing after all.
 * @property {(values: Values) => Call[]} calls
 * @property {(values: Values, answer: any) => unknown} [done]
 */

/** Actions whose forms show present values, and send them all back. */
const OVERWRITES = /^(Modify|Update|Reset|Put|Increase|Decrease)/;

/** @type {Map<string, Task>} The tasks of buttons as they were last drawn. */
const drawn = new Map();

/** @type {(key: string, opened: Task) => Promise<void>} */
async function requireUnchanged(key, { fields = {} }) {
  await refresh();
  for (const [name, { label, value }] of Object.entries(drawn.get(key)?.fields ?? {})) {
    if (!Object.is(value, fields[name]?.value))
      throw new Error(t("{name} has changed since this form was opened. Open it again.", { name: label }));
  }
}

/** @type {(name: string, field: Field) => HTMLInputElement} */
function control(name, { label, value, type, empty, choices }) {
  const common = { name, "aria-label": label, "required": empty == null, "placeholder": empty, "spellcheck": "false" };
  const element = choices
    ? h("select", common, h("option", { value: "" }, t("Loading…")))
    : type === "textarea"
      ? h("textarea", { ...common, rows: 12 }, value)
      : typeof value === "boolean"
        ? h("input", { name, type: "checkbox", checked: value })
        : h("input", {
            ...common,
            value,
            type: typeof value === "number" ? "number" : type,
            step: type ? 1 : "any",
            autocomplete: type === "password" ? "new-password" : "off",
          });
  return /** @type {HTMLInputElement} */ (element);
}

/** @type {(region: string, calls: Call[]) => Promise<any>} If one fails, those before it are taken back. */
async function carryOut(region, [first, ...rest]) {
  const answer = await send(region, first);
  if (rest.length === 0) return answer;
  return carryOut(region, rest).catch(async (error) => {
    const stays = (/** @type {unknown} */ why) => {
      throw new Error(
        `${sentence(error)} ${t("{action} succeeded, and could not be rolled back.", { action: first.action })} ${sentence(why)}`,
      );
    };
    await (first.undo ? send(region, first.undo).catch(stays) : stays(""));
    throw error;
  });
}

/** @type {(dialog: import("./dialog.js").Dialog, region: string, task: Task, check?: () => Promise<void>) => HTMLElement} */
export function taskForm(dialog, region, { title, note, fields = {}, destroys, unless, calls, done }, check) {
  /** @type {Field} */
  const typed = { label: t("Type {name} to confirm", { name: destroys ?? "" }), when: (values) => !unless?.(values) };
  const all = Object.entries(destroys ? { ...fields, typed } : fields).map(([name, field]) => {
    const element = control(name, field);
    return {
      ...field,
      name,
      element,
      labelled: h("label", { class: element.type }, h("span", {}, field.label), element),
    };
  });
  /** @returns {Values} */
  const read = () =>
    Object.fromEntries(
      all
        .filter(({ element }) => !element.disabled)
        .map(({ name, element: { type, checked, value } }) => [
          name,
          type === "checkbox" ? checked : type === "number" && value ? Number(value) : value,
        ]),
    );
  const [scripts, go] = [h("div"), h("button", { class: destroys && !unless ? "danger" : "main" }, title)];
  const show = () => {
    for (const { when, element, labelled } of all) labelled.hidden = element.disabled = Boolean(when && !when(read()));
    const planned = calls(read());
    const [commands, resources] = [planned.map((call) => command(region, call)).join("\n"), terraform(planned)];
    patch(scripts, h("div", {}, snippet(t("aws command"), commands), resources && snippet("Terraform", resources)));
  };
  let round = 0;
  const offerFrom = async (/** @type {number} */ first) => {
    const own = ++round;
    go.toggleAttribute("disabled", true);
    for (const { choices, element, value } of all.slice(first)) {
      const offered = await choices?.(read());
      if (own !== round) return;
      if (!offered) continue;
      const [pairs, chosen] = [
        Array.isArray(offered) ? offered.map((one) => [one, one]) : Object.entries(offered),
        element.value || value,
      ];
      if (pairs.length === 0) pairs.push(["", t("This region has none")]);
      element.replaceChildren(
        ...pairs.map(([value, text]) => h("option", { value, selected: value === chosen }, text)),
      );
    }
    go.removeAttribute("disabled");
    show();
  };
  all.forEach(({ element, choices }, at) => {
    // While choices are on their way, those before this one may be missing too.
    element.oninput = () =>
      choices ? offerFrom(go.hasAttribute("disabled") ? 0 : at + 1).catch(dialog.complain) : show();
  });
  offerFrom(0).catch(dialog.complain);
  const submit = () =>
    dialog.attempt(async () => {
      const { typed = destroys, ...values } = read();
      if (typed !== destroys) throw new Error(t("The name does not match. Nothing was deleted."));
      if (calls(values).some(({ action }) => OVERWRITES.test(action))) await check?.();
      const answer = await carryOut(region, calls(values)).finally(reload);
      announce(t("{action} was accepted.", { action: title }));
      dialog.close();
      done?.(values, answer);
    });
  return h(
    "div",
    { class: "fields" },
    note && h("p", {}, note),
    form(
      submit,
      all.map(({ labelled }) => labelled),
      go,
    ),
    !destroys && h("details", {}, h("summary", {}, t("The same as code")), scripts),
  );
}

/** @type {(region: string, task: Task, of?: string) => HTMLElement | false} `of` names the thing that it acts on. A key without the permission gets no button. */
export function taskButton(region, task, of) {
  const values = Object.fromEntries(Object.entries(task.fields ?? {}).map(([name, { value = "" }]) => [name, value]));
  if (
    task
      .calls(values)
      .map(({ service, action }) => may(`${service}:${action}`))
      .includes(false)
  )
    return false;
  const name = of && `${task.title}: ${of}`;
  const key = name ?? task.title;
  drawn.set(key, task);
  const open = () => {
    const dialog = openDialog(key);
    dialog.body.append(taskForm(dialog, region, task, () => requireUnchanged(key, task)));
    /** @type {HTMLElement | null} */ (dialog.body.querySelector("[name]"))?.focus();
  };
  return button(`${task.title}…`, open, {
    "class": task.destroys && !task.unless && "danger",
    "aria-label": name,
    "data-key": name,
  });
}
