// The last hour of the metrics, as `/metrics` has them.

import { call } from "./api.js";
import { h } from "./dom.js";
import { dateTime } from "./parts.js";
import { now } from "./state.js";
import { bytes, number, t, timeOfDay } from "./words.js";

/** @typedef {[number, number][]} Samples */

const [WIDTH, HEIGHT, LEFT, TOP, BOTTOM] = [520, 150, 70, 8, 20];
const SAME_DAY_MS = 12 * 3_600_000;
/** As many as there are colours. */
const LINES_MAX = 8;
/** Samples come every five seconds; a line breaks where they are missing. */
const GAP_MS = 12_000;

const count = (/** @type {number} */ value) => number(value, 1);
const ms = (/** @type {number} */ value) => `${number(value, 1)}\u00a0ms`;

/** @returns {[string, string, (value: number) => string][]} */
function plots() {
  return [
    ["quorate_member_lag_milliseconds", t("Replica lag"), ms],
    ["quorate_member_lag_bytes", t("Log that replicas have not applied"), bytes],
    ["quorate_node_alive", t("Nodes that are alive"), count],
    ["quorate_member_free_storage_bytes", t("Free storage"), bytes],
    ["quorate_aurora_volume_log_bytes_total", t("Aurora's log, per second"), bytes],
    ["quorate_aurora_segments", t("Aurora's segments by health"), count],
    ["quorate_dynamodb_requests_total", t("DynamoDB requests per second"), count],
    ["quorate_dynamodb_partition_lag_entries", t("DynamoDB replica lag, in log entries"), count],
    ["quorate_dynamodb_replication_latency_milliseconds", t("Latency of global tables"), ms],
    ["quorate_relay_connections_open", t("Relayed connections"), count],
    ["CPUUtilization", t("CPU use, in percent"), count],
    ["DatabaseConnections", t("Database connections"), count],
    ["FreeableMemory", t("Free memory"), bytes],
    ["ServerlessDatabaseCapacity", t("Serverless capacity, in ACUs"), count],
  ];
}

/** @type {Map<string, [string, Samples][]>} */
const loaded = new Map();

export async function loadMetrics() {
  const load = async (/** @type {string} */ name) => {
    /** @type {[string, Samples][]} */
    const series = Object.entries(await call("metric", name));
    loaded.set(
      name,
      series.map(([labels, samples]) => [labels, name.endsWith("_total") ? rates(samples) : samples]),
    );
  };
  await Promise.all(plots().map(([name]) => load(name)));
}

/**
 * A counter that fell has started again from zero.
 * @param {Samples} samples
 * @returns {Samples}
 */
function rates(samples) {
  return samples.slice(1).map(([at, value], index) => {
    const [before, had] = samples[index];
    return [at, ((value < had ? value : value - had) * 1000) / (at - before)];
  });
}

export function metricsView() {
  const figures = plots().map(([name, title, format]) => {
    const series = (loaded.get(name) ?? []).filter(([, samples]) => samples.length > 0);
    const plotted =
      series.length > 0 ? plot(series, title, format) : h("p", { class: "quiet" }, t("There are no samples yet."));
    return h(
      "section",
      { "class": "panel", "aria-label": title },
      h("h2", {}, title),
      h("code", { class: "quiet" }, name),
      plotted,
    );
  });
  return h("div", { class: "plots" }, figures);
}

/**
 * @param {[string, Samples][]} all
 * @param {string} title
 * @param {(value: number) => string} format
 */
export function plot(all, title, format, gapMs = GAP_MS) {
  const peak = (/** @type {Samples} */ samples) => Math.max(...samples.map(([, value]) => value));
  const series = all.length > LINES_MAX ? [...all].sort(([, a], [, b]) => peak(b) - peak(a)).slice(0, LINES_MAX) : all;
  const top = Math.max(2, ...series.map(([, samples]) => peak(samples)));
  const last = now();
  const first = Math.min(last - 60_000, ...series.map(([, samples]) => samples[0][0]));
  const x = (/** @type {number} */ at) => (LEFT + ((at - first) / (last - first)) * (WIDTH - LEFT - 4)).toFixed(1);
  const y = (/** @type {number} */ value) => TOP + (1 - value / top) * (HEIGHT - TOP - BOTTOM);
  const path = (/** @type {Samples} */ samples) =>
    samples
      .map(
        ([at, value], index) =>
          `${index > 0 && at - samples[index - 1][0] < gapMs ? "L" : "M"}${x(at)} ${y(value).toFixed(1)}h0`,
      )
      .join("");
  const rules = [0, top / 2, top].flatMap((value) => [
    h("line", { x1: LEFT, x2: WIDTH, y1: y(value), y2: y(value) }),
    h("text", { "x": LEFT - 6, "y": y(value) + 4, "text-anchor": "end" }, format(value)),
  ]);
  const times = [
    h("text", { x: LEFT, y: HEIGHT - 2 }, (last - first > SAME_DAY_MS ? dateTime : timeOfDay)(first)),
    h("text", { "x": WIDTH, "y": HEIGHT - 2, "text-anchor": "end" }, timeOfDay(last)),
  ];
  const lines = series.flatMap(([, samples], at) => [
    h("path", { class: `series-${at}`, d: path(samples) }),
    h("path", { class: `series-${at} newest`, d: path(samples.slice(-1)) }),
  ]);
  const legend = series.map(([labels, samples], at) => {
    const name = [...labels.matchAll(/="([^"]*)"/g)].map(([, value]) => value).join(" · ") || title;
    const figures = t("last {last}, highest {peak}", {
      last: format(samples[samples.length - 1][1]),
      peak: format(peak(samples)),
    });
    return h("li", {}, h("span", { class: `dot series-${at}` }), ` ${name}: ${figures}`);
  });
  const more = all.length > LINES_MAX && h("li", {}, t("and {count} more", { count: all.length - LINES_MAX }));
  return [
    h(
      "svg",
      { "class": "plot", "viewBox": `0 0 ${WIDTH} ${HEIGHT}`, "role": "img", "aria-label": title },
      rules,
      times,
      lines,
    ),
    h("ul", {}, legend, more),
  ];
}
