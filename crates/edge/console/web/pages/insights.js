// Performance Insights: the likeliest cause of slowness, load by wait, the top statements, and the sessions of this moment.

import { insights, list, listAll, rds, send, sessions } from "../aws.js";
import { h, select } from "../dom.js";
import { loaded } from "../loaded.js";
import { dateTime, hint, listing, panel, row } from "../parts.js";
import { now, redraw } from "../state.js";
import { taskButton } from "../task.js";
import { number, t } from "../words.js";

const [WIDTH, HEIGHT, LEFT, TOP, BOTTOM] = [1_100, 220, 40, 14, 20];
/** With the rest, as many as there are colours. */
const WAITS_MAX = 7;
const MARKED = ["failover", "configuration change", "availability", "maintenance"];
const MARK_LABEL_WIDTH = 40;
const Metric = "db.load.avg";

/** The seconds of each span, and of one of its bars. */
const SPANS = {
  [t("Last five minutes")]: [300, 1],
  [t("Last hour")]: [3_600, 60],
  [t("Last day")]: [86_400, 300],
  [t("Last week")]: [604_800, 3_600],
};
let [span] = Object.keys(SPANS);
let chosen = "";

/** @type {(instance: any) => Record<string, any>} */
function asked({ DbiResourceId }) {
  const [seconds, PeriodInSeconds] = SPANS[span];
  const EndTime = Math.floor(now() / 1000);
  return { ServiceType: "RDS", Identifier: DbiResourceId, StartTime: EndTime - seconds, EndTime, PeriodInSeconds };
}

/** @type {(answers: any[]) => import("../dom.js").Child} Stacked bars, with a numbered line for each event. */
function chart([{ AlignedStartTime: first, AlignedEndTime: last, MetricList }, ...eventLists]) {
  const [total, ...waits] = list(MetricList);
  const points = list(total.DataPoints);
  if (points.every(({ Value }) => Value === undefined)) return hint(t("There are no samples yet."));
  const top = Math.ceil(Math.max(1, ...points.map(({ Value = 0 }) => Value)));
  const step = (WIDTH - LEFT) / points.length;
  const y = (/** @type {number} */ value) => TOP + (1 - value / top) * (HEIGHT - TOP - BOTTOM);
  const stacked = points.map(() => 0);
  const layers = [...waits, total].map((layer, colour) => {
    const bars = list(layer.DataPoints).map(({ Value = 0 }, at) => {
      const below = stacked[at];
      stacked[at] = layer === total ? Value : below + Value;
      return stacked[at] - below > 1e-6
        ? `M${LEFT + at * step} ${y(below)}V${y(stacked[at])}h${step}V${y(below)}z`
        : "";
    });
    return { colour, d: bars.join(""), name: layer.Key.Dimensions?.["db.wait_event.name"] ?? t("other waits") };
  });
  const shown = layers.filter(({ d }) => d);
  const events = eventLists
    .flat()
    .filter(({ EventCategories }) => list(EventCategories).some((category) => MARKED.includes(category)))
    .sort((a, b) => a.Date.localeCompare(b.Date));
  const places = events.map(
    (event) => LEFT + ((Date.parse(event.Date) / 1000 - first) / (last - first)) * (WIDTH - LEFT),
  );
  const marks = [
    places.map((x) => h("line", { class: "mark", x1: x, x2: x, y1: TOP, y2: y(0) })),
    markLabels(places).map(({ x, from, to }) =>
      h("text", { "x": x, "y": TOP - 3, "text-anchor": "end" }, from === to ? from : `${from}–${to}`),
    ),
  ];
  return [
    h(
      "svg",
      { "class": "plot bars", "viewBox": `0 0 ${WIDTH} ${HEIGHT}`, "role": "img", "aria-label": t("Active sessions") },
      [0, top / 2, top].map((value) => [
        h("line", { x1: LEFT, x2: WIDTH, y1: y(value), y2: y(value) }),
        h("text", { "x": LEFT - 6, "y": y(value) + 4, "text-anchor": "end" }, number(value, 1)),
      ]),
      h("text", { x: LEFT, y: HEIGHT - 2 }, dateTime(first * 1000)),
      h("text", { "x": WIDTH, "y": HEIGHT - 2, "text-anchor": "end" }, dateTime(last * 1000)),
      shown.map(({ colour, d }) => h("path", { class: `series-${colour}`, d })),
      marks,
    ),
    row(shown.map(({ colour, name }) => h("span", {}, h("span", { class: `dot series-${colour}` }), ` ${name}`))),
    events.map((event, at) => hint(`${at + 1}. ${dateTime(event.Date)} ${event.Message}`)),
  ];
}

/** @type {(places: number[]) => {x: number, from: number, to: number}[]} Close marks share a label, or 1 and 2 would read as 12. */
function markLabels(places) {
  /** @type {{x: number, from: number, to: number}[]} */
  const labels = [];
  for (const [at, x] of places.entries()) {
    const last = labels.at(-1);
    if (last && x - last.x < MARK_LABEL_WIDTH) last.to = at + 1;
    else labels.push({ x, from: at + 1, to: at + 1 });
  }
  return labels;
}

/** @type {(region: string, instance: any) => HTMLElement[]} */
function history(region, instance) {
  const key = `${instance.DbiResourceId} ${span}`;
  const freshMs = SPANS[span][1] > 60 ? 60_000 : 5_000;
  const sources = Object.entries({
    "db-instance": instance.DBInstanceIdentifier,
    "db-cluster": instance.DBClusterIdentifier,
  }).filter(([, id]) => id);
  const MetricQueries = [{ Metric, GroupBy: { Group: "db.wait_event", Limit: WAITS_MAX } }];
  const Duration = SPANS[span][0] / 60;
  const load = () =>
    Promise.all([
      send(region, insights("GetResourceMetrics", { ...asked(instance), MetricQueries })),
      ...sources.map(([SourceType, SourceIdentifier]) =>
        listAll(region, rds("DescribeEvents", { SourceType, SourceIdentifier, Duration }), "Events"),
      ),
    ]);
  const groups = {
    Metric,
    GroupBy: { Group: "db.sql", Limit: 25 },
    PartitionBy: { Group: "db.wait_event", Limit: 25 },
  };
  const statements = () => send(region, insights("DescribeDimensionKeys", { ...asked(instance), ...groups }));
  const table = (/** @type {any} */ { Keys, PartitionKeys }) =>
    listing(
      [t("Active sessions"), t("Main wait"), "SQL"],
      list(Keys).map(({ Total, Partitions, Dimensions }) => [
        Total.toFixed(2),
        PartitionKeys[Partitions.indexOf(Math.max(...Partitions))].Dimensions["db.wait_event.name"],
        h("code", {}, Dimensions["db.sql.statement"]),
      ]),
      t("There are none."),
    );
  return [
    panel(t("Load by wait"), loaded(`load ${key}`, load, chart, freshMs)),
    panel(t("Top statements"), loaded(`statements ${key}`, statements, table, freshMs)),
  ];
}

/** @type {(region: string, instance: any) => import("../dom.js").Child} */
function ofInstance(region, instance) {
  const { DBInstanceIdentifier, DBClusterIdentifier, DbiResourceId: Identifier } = instance;
  if (instance.PerformanceInsightsEnabled !== "true") {
    const on = { EnablePerformanceInsights: true };
    const call = DBClusterIdentifier
      ? rds("ModifyDBCluster", { DBClusterIdentifier, ...on })
      : rds("ModifyDBInstance", { DBInstanceIdentifier, ...on });
    const note = t("It samples the active sessions each second. No connection ends.");
    const task = { title: t("Enable Performance Insights"), note, calls: () => [call] };
    return panel("Performance Insights", hint(note), taskButton(region, task, DBInstanceIdentifier));
  }
  const live = (/** @type {(overview: any) => import("../dom.js").Child} */ draw) =>
    loaded(`sessions ${Identifier}`, () => send(region, sessions("DescribeSessions", { Identifier })), draw);
  const findings = (/** @type {any} */ { Findings }) =>
    Findings.length > 0 ? list(Findings).map((text) => h("p", { lang: "en" }, text)) : hint(t("Nothing stands out."));
  const table = (/** @type {any} */ { Sessions, Node }) =>
    listing(
      [t("Session"), t("User"), t("Seconds"), t("Waits for"), t("Blocked by"), "SQL", ""],
      list(Sessions).map(({ Id, User, Seconds, Wait, BlockedBy, Statement }) => {
        const end = {
          title: t("End the session"),
          note: t("Its transaction is rolled back, and its client is disconnected."),
          calls: () => [sessions("EndSession", { Identifier, Node, Session: Id })],
        };
        const button = taskButton(region, end, String(Id));
        return [Id, User, Math.round(Seconds), Wait, BlockedBy.join(" "), h("code", {}, Statement), button];
      }),
      t("There are none."),
    );
  return [panel(t("Findings"), live(findings)), history(region, instance), panel(t("Sessions now"), live(table))];
}

/** @type {import("../kinds/kinds.js").Tab} */
export function insightsTab({ instances = [] }, region) {
  const DBInstanceIdentifier = instances.includes(chosen) ? chosen : instances[0];
  const describe = () => send(region, rds("DescribeDBInstances", { DBInstanceIdentifier }));
  return [
    h(
      "p",
      { class: "row" },
      select(t("Time"), Object.keys(SPANS), {
        value: span,
        onchange: (event) => ((span = event.target.value), redraw()),
      }),
      instances.length > 1 &&
        select(t("RDS: DB instance"), instances, {
          value: DBInstanceIdentifier,
          onchange: (event) => ((chosen = event.target.value), redraw()),
        }),
    ),
    loaded(`insights ${region} ${DBInstanceIdentifier}`, describe, (found) => ofInstance(region, found.DBInstances[0])),
  ];
}
