// Snapshots, restorable moments, and restores. A restore always makes a new resource.

import { call } from "../api.js";
import { h } from "../dom.js";
import { SNAPSHOTS } from "../kinds/snapshots.js";
import { loaded } from "../loaded.js";
import { nameField } from "../offers.js";
import { badge, dateTime, facts, hint, href, listing, panel, row } from "../parts.js";
import { now, regionNames } from "../state.js";
import { taskButton } from "../task.js";
import { sentence, t } from "../words.js";

/** @typedef {import("../kinds/snapshots.js").Snapshot} Snapshot */
/** @typedef {import("../task.js").Task} Task */

const WIDTH = 1_000;

/** @type {(region: string, kind: string, source: string, fields: Task["fields"], calls: Task["calls"]) => Task} */
const restoreTask = (region, kind, source, fields, calls) => ({
  title: t("Restore"),
  note: t(
    "This makes a new resource with its own endpoint. {name} stays as it is. The new one has the passwords of that time, and may have fewer copies: see its Change tab.",
    { name: source },
  ),
  fields: { ...fields, name: nameField(`${source}-restored`) },
  calls,
  done: ({ name }) => (location.hash = href("resources", region, kind, name)),
});

/** @type {(region: string, snapshots: Snapshot[]) => HTMLElement} */
function snapshotList(region, snapshots) {
  const newest = [...snapshots].sort((a, b) => (b.at || now()) - (a.at || now()));
  const rows = newest.map(({ name, source, kind, status, at, fields, restore, remove }) => [
    name,
    source,
    dateTime(at),
    badge(status),
    row(
      taskButton(region, restoreTask(region, kind, source, fields, restore), name),
      // RDS deletes its automated snapshots itself.
      !name.startsWith("rds:") &&
        taskButton(region, { title: t("Delete"), destroys: name, calls: () => [remove] }, name),
    ),
  ]);
  return listing([t("Name"), t("Source"), t("Time"), t("Status"), ""], rows, t("There are none."));
}

/** @type {(stretches: [number, number][], snapshots: Snapshot[]) => HTMLElement} */
function timeLine(stretches, snapshots) {
  const [[first]] = stretches;
  const x = (/** @type {number} */ at) => Math.round(8 + ((at - first) / Math.max(1, now() - first)) * (WIDTH - 16));
  const bar = (/** @type {number[]} */ [from, to], name = "") =>
    h("line", { x1: x(from), x2: x(to), y1: 12, y2: 12, class: name });
  return h(
    "svg",
    { "class": "plot time-line", "viewBox": `0 0 ${WIDTH} 40`, "role": "img", "aria-label": t("Restore window") },
    bar([first, now()]),
    stretches.map((stretch) => bar(stretch, "restorable")),
    snapshots
      .filter(({ at }) => at >= first)
      .map(({ at, name }) => h("circle", { cx: x(at), cy: 12, r: 6 }, h("title", {}, name))),
    h("text", { x: 0, y: 36 }, dateTime(first)),
    h("text", { "x": WIDTH, "y": 36, "text-anchor": "end" }, t("now")),
  );
}

/** @type {import("../kinds/kinds.js").Tab} */
export function backupsTab({ id, arn, engine, backups }, region, kind) {
  if (!backups) return null;
  const { take, schedule, fields, restore } = backups;
  const moments = (/** @type {any[]} */ rows, /** @type {Snapshot[]} */ snapshots) => {
    const own = rows.filter((one) => one.engine === engine);
    /** @type {[number, number][]} */
    const stretches = own.flatMap((one) => one.stretches);
    const failures = own.map(({ failure }) => failure && h("p", { class: "problem" }, failure));
    if (!restore || stretches.length === 0)
      return [
        failures,
        hint(t("There is no restorable time yet. That needs a retention period above 0 days, and a first backup.")),
      ];
    const label = t("Restore time ({zone})", { zone: Intl.DateTimeFormat().resolvedOptions().timeZone });
    const at = { label, type: "datetime-local", value: dateTime(stretches[stretches.length - 1][1]) };
    const verdict = own[0].failure
      ? t("failed")
      : own[0].proved_at
        ? t("passed at {time}", { time: dateTime(own[0].proved_at) })
        : t("none yet");
    return [
      timeLine(stretches, snapshots),
      facts([
        ...stretches.map((stretch) => [t("Restorable"), stretch.map(dateTime).join(" – ")]),
        [t("Last trial restore"), kind !== "table" && verdict],
      ]),
      failures,
      taskButton(
        region,
        restoreTask(region, kind, id, { at, ...fields }, (values) =>
          restore(values.name, Date.parse(values.at), values),
        ),
        id,
      ),
    ];
  };
  /** @type {Task} */
  const snapshot = {
    title: t("Take a snapshot"),
    fields: { name: nameField(`${id}-${dateTime(now()).replace(/\D/g, "")}`) },
    calls: ({ name }) => [take(name)],
  };
  return loaded(
    `backups ${arn}`,
    () => Promise.all([call("backups", [region, id]), SNAPSHOTS[kind](region, id)]),
    ([rows, snapshots]) => [
      h("p", { class: "row" }, taskButton(region, snapshot, id), taskButton(region, schedule, id)),
      restore && panel(t("Restore window"), moments(rows, snapshots)),
      panel(t("Snapshots"), snapshotList(region, snapshots)),
    ],
  );
}

/** Those of deleted resources too. A service that the user may not read hides no other. */
export function snapshotsView() {
  const listers = [...new Set(Object.values(SNAPSHOTS))];
  return regionNames().map((region) =>
    panel(
      t("Snapshots in {name}", { name: region }),
      loaded(
        `snapshots ${region}`,
        () => Promise.allSettled(listers.map((lister) => lister(region))),
        (results) => [
          results.map((one) => one.status === "rejected" && h("p", { class: "problem" }, sentence(one.reason))),
          snapshotList(
            region,
            results.flatMap((one) => (one.status === "fulfilled" ? one.value : [])),
          ),
        ],
        10_000,
      ),
    ),
  );
}
