// The last lines of the logs of a node or a resource.

import { call } from "./api.js";
import { h, select } from "./dom.js";
import { regionView } from "./model.js";
import { attempt, regionNames } from "./state.js";
import { sentence, t } from "./words.js";

let chosen = "";
/** @type {{name: string, lines: string[]}[]} */
let tails = [];
let trouble = "";

function sources() {
  const regions = regionNames().map(regionView);
  const resources = regions.flatMap((region) => region.resources.filter(({ table }) => !table));
  const replicas = resources.flatMap(({ lanes }) =>
    lanes.flatMap(({ copies }) => copies.flatMap(({ of }) => of?.id ?? [])),
  );
  return [
    ...new Set([
      ...regions.flatMap(({ nodes }) => nodes.map(({ name }) => name)),
      ...resources.map(({ outline }) => outline.id),
      ...replicas,
    ]),
  ];
}

/** @param {string} [of] A node or a resource; without it, the one that was shown last. */
export async function loadLogs(of) {
  const asked = (chosen = of ?? (chosen || sources()[0] || ""));
  if (!asked) return;
  const answer = await call("logs", asked).then(
    (logs) => ({ tails: logs, trouble: "" }),
    (error) => ({ tails: [], trouble: sentence(error) }),
  );
  if (asked === chosen) ({ tails, trouble } = answer);
}

export function logsView() {
  const choice = select(t("Node or resource"), sources(), {
    value: chosen,
    onchange: (event) => attempt(() => loadLogs(event.target.value)),
  });
  const logs = tails.map(({ name, lines }) => [
    h("h3", {}, name),
    h("div", { class: "tail", tabindex: 0 }, h("pre", { lang: "en" }, lines.join("\n"))),
  ]);
  return h(
    "section",
    { class: "panel" },
    h("h2", {}, t("Logs")),
    choice,
    h("p", { role: "alert", class: "problem" }, trouble),
    logs,
  );
}
