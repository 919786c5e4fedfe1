// The copies of a resource, retired ones too, and the tools of `quorate copies` and `quorate scrub`.

import { call } from "../api.js";
import { send } from "../aws.js";
import { openDialog } from "../dialog.js";
import { button, form, h, input, table } from "../dom.js";
import { loaded, reload } from "../loaded.js";
import { dateTime, hint, listing, panel, row } from "../parts.js";
import { may } from "../permissions.js";
import { announce } from "../state.js";
import { t, term } from "../words.js";

/** @typedef {(tool: unknown) => Promise<any>} UseTool */
/** @typedef {{node: string, role: string, position?: string, scrubbed_at?: number, health: string, id?: number}} Copy */

/** @type {Record<string, string>} The name that the command line has for each kind. */
export const TOOL_KINDS = {
  "instance": "instance",
  "multi-az-cluster": "cluster",
  "aurora": "cluster",
  "table": "table",
  "replication-group": "cache",
  "cache-cluster": "cache",
  "serverless-cache": "cache",
};

const FRESH_MS = 5_000;

/**
 * A button whose dialog shows what `explain` returns, and then asks for `act`.
 * @param {string} title
 * @param {string} of
 * @param {() => Promise<string[]>} explain
 * @param {() => Promise<string[]>} act
 * @param {HTMLElement} [field]
 */
function toolButton(title, of, explain, act, field) {
  const name = `${title}: ${of}`;
  const open = () => {
    const dialog = openDialog(name);
    const submit = () =>
      dialog.attempt(async () => {
        announce((await act().finally(reload)).join(" "));
        dialog.close();
      });
    dialog.attempt(async () => {
      const sentences = (await explain()).map((sentence) => h("p", {}, sentence));
      dialog.body.append(...sentences, form(submit, field, h("button", { class: "main" }, title)));
    });
  };
  return button(`${title}…`, open, { "aria-label": name, "data-key": name });
}

/** @type {(use: UseTool, copy: Copy, isStored: boolean) => HTMLElement} */
function liveTools(use, { node }, isStored) {
  const note = isStored
    ? t("This node restarts, and the other zones refill all its copies of this kind.")
    : t("This copy is retired for a day, and a fresh one is made from the primary.");
  const goOn = (/** @type {boolean} */ acceptsLoss) => use({ "continue-from": [node, acceptsLoss] });
  return row(
    toolButton(
      t("Rebuild"),
      node,
      async () => [note],
      () => use({ rebuild: node }),
    ),
    !isStored &&
      toolButton(
        t("Go on from this copy"),
        node,
        () => goOn(false),
        async () => (await goOn(true)).slice(-1),
      ),
  );
}

/** @type {(use: UseTool, region: string, name: string, id: number) => HTMLElement} */
function openButton(use, region, name, id) {
  const field = input(t("Name"), { value: `${name}-retired`, required: true });
  const act = async () => {
    await send(region, await use({ snapshot: [id, field.querySelector("input")?.value] }));
    return [t("{action} was accepted.", { action: t("Open") })];
  };
  const explain = async () => [
    t("This stores the copy as a snapshot, and restores that to a new resource."),
    t("A copy that was retired for damage still has it."),
  ];
  return toolButton(t("Open"), String(id), explain, act, field);
}

/** @type {(use: UseTool) => void} */
function scrub(use) {
  const dialog = openDialog(t("Scrub"));
  dialog.body.append(hint(t("All copies and backups are read. This may take long.")));
  dialog.attempt(async () => {
    /** @type {{place: string, result: string}[]} */
    const rows = await use("scrub").finally(reload);
    const cells = rows.map(({ place, result }) => [place, result]);
    dialog.body.replaceChildren(table([t("Name"), t("Result")], cells));
  });
}

/** @type {import("../kinds/kinds.js").Tab} */
export function copiesTab({ id, arn, described }, region, kind) {
  const name = described.ReplicationGroupId ?? id;
  /** @type {UseTool} */
  const use = (tool) => call("copies", { region, resource: `${TOOL_KINDS[kind]}/${name}`, tool });
  const [manages, isStored] = [may("quorate:ManageCopies"), kind === "table" || kind === "aurora"];
  const cells = (/** @type {Copy} */ copy) => [
    copy.node,
    term(copy.role),
    copy.position,
    dateTime(copy.scrubbed_at ?? 0),
    copy.health,
    manages && (copy.id ? !isStored && openButton(use, region, name, copy.id) : liveTools(use, copy, isStored)),
  ];
  const heads = [t("Node"), t("Role"), t("Position"), t("Last scrub"), t("Status"), ""];
  const draw = (/** @type {Copy[]} */ copies) => [
    h("p", { class: "row" }, manages && button(t("Scrub"), () => scrub(use))),
    panel(t("Copies"), listing(heads, copies.map(cells), t("There are none."))),
  ];
  return loaded(`copies ${arn}`, () => use("list"), draw, FRESH_MS);
}
