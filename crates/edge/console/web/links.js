// The links between regions, with the global tables that use them.

import { call } from "./api.js";
import { replication } from "./cards.js";
import { button, form, h, input } from "./dom.js";
import { may } from "./permissions.js";
import { attempt, part } from "./state.js";
import { t } from "./words.js";

/** @typedef {{to: string, cut: boolean, delay_ms: number}} Link */

/** @param {import("./model.js").Region[]} regions */
export function linksPanel(regions) {
  /** @type {Map<string, {ends: string[], cut: boolean, delay_ms: number}>} */
  const pairs = new Map();
  for (const { name } of regions) {
    for (const { to, cut, delay_ms } of /** @type {Link[]} */ (part(`live/links/${name}`) ?? [])) {
      const ends = [name, to].sort();
      const back = pairs.get(ends.join(" ↔ "));
      pairs.set(ends.join(" ↔ "), {
        ends,
        cut: cut || Boolean(back?.cut),
        delay_ms: Math.max(delay_ms, back?.delay_ms ?? 0),
      });
    }
  }
  if (pairs.size === 0) return null;
  const links = [...pairs].map(([name, link]) => {
    const change = (/** @type {object} */ changes) => attempt(() => call("act", { on: "link", ...link, ...changes }));
    const state = link.cut ? t("cut") : link.delay_ms > 0 ? t("delayed by {ms} ms", { ms: link.delay_ms }) : t("open");
    const delay = form(
      (values) => change({ delay_ms: Number(values.ms) }),
      input(t("Delay in ms"), { name: "ms", type: "number", min: 0, max: 60_000, value: 200, required: true }),
      h("button", {}, t("Delay")),
      button(t("Cut"), () => change({ cut: true })),
      button(t("Restore"), () => change({ cut: false, delay_ms: 0 })),
    );
    const head = h(
      "p",
      {},
      h("strong", {}, name),
      " ",
      h("span", { class: `badge ${link.cut ? "bad" : "good"}` }, state),
    );
    return h(
      "div",
      { "role": "group", "aria-label": name, "data-key": name },
      head,
      globalTables(regions, link.ends),
      may("quorate:InjectFault") && delay,
    );
  });
  return h("section", { "class": "panel", "data-key": "links" }, h("h2", {}, t("Links between regions")), links);
}

/**
 * @param {import("./model.js").Region[]} regions
 * @param {string[]} ends
 */
function globalTables(regions, ends) {
  const tables = regions
    .filter(({ name }) => ends.includes(name))
    .flatMap(({ resources }) => resources.filter(({ table }) => table));
  return tables.flatMap(({ region, table }) => {
    const ways = Object.entries(table.replication).filter(([to]) => ends.includes(to));
    return ways.map(([to, backlog]) =>
      h("p", { class: "quiet" }, `${table.name}: ${region} ${replication(to, backlog)}`),
    );
  });
}
