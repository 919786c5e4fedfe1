// One resource, drawn across the three zones.

import { clockOf } from "./clock.js";
import { button, h } from "./dom.js";
import { zoneOf } from "./model.js";
import { href, resourceLink } from "./parts.js";
import { now, part } from "./state.js";
import { bytes, number, t, term } from "./words.js";

/** @typedef {import("./model.js").Resource} Resource */
/** @typedef {import("./model.js").Copy} Copy */

/** Partitions, shards or protection groups of one resource. `quorate status` lists them all. */
const LANES_MAX = 8;

/**
 * @param {Resource} resource
 * @param {import("./model.js").Region} region
 */
export function card(resource, { zones, nodes }) {
  const { outline, lanes, volume, table, sentinels } = resource;
  const chips = (/** @type {Copy[]} */ copies) => inZones(zones, copies, (copy) => chip(copy, resource.region));
  const isUp = (/** @type {string} */ node) => nodes.some((one) => one.name === node && one.state === "running");
  return h(
    "article",
    { "class": "card", "data-key": `${outline.kind} ${outline.id}`, "aria-label": outline.id },
    head(resource),
    lanes
      .slice(0, LANES_MAX)
      .map((lane) => [
        lane.title && h("p", { class: "caption" }, lane.title),
        chips(lane.copies),
        ...lane.arrows.map((one) => arrow(one, zones)),
      ]),
    more(lanes.length),
    sentinels.length > 0 && chips(sentinels),
    volume && volumeLanes(volume, zones, isUp),
    outline.kind === "memcached" && ring(lanes.flatMap((lane) => lane.copies)),
    table &&
      Object.entries(table.replication).map(([to, backlog]) => h("p", { class: "caption" }, replication(to, backlog))),
  );
}

/**
 * @param {string} to
 * @param {any} backlog
 */
export function replication(to, { pending, latency_ms, trouble }) {
  const figures = t("{count} writes wait · latency {ms} ms", { count: number(pending), ms: number(latency_ms) });
  return `→ ${to} · ${figures}${trouble ? ` · ${trouble}` : ""}`;
}

/** @param {number} count */
function more(count) {
  return count > LANES_MAX && h("p", { class: "caption" }, t("and {count} more", { count: count - LANES_MAX }));
}

/** @param {Resource} resource */
function head(resource) {
  const { region, outline, table } = resource;
  const { id, endpoint, status } = outline;
  const address = typeof endpoint === "number" ? `${part("live/regions").endpoint_address}:${endpoint}` : endpoint;
  const about = [`${outline.engine} ${outline.version}`.trim(), address, table && bytes(table.bytes)].filter(Boolean);
  const isWell = ["available", "ACTIVE"].includes(status);
  return h(
    "header",
    {},
    h("h4", {}, id),
    h("span", { class: `badge ${isWell ? "good" : "busy"}` }, status),
    h("span", { class: "quiet" }, about.join(" · ")),
    h("span", { class: "grows" }, clock(resource)),
    table &&
      button(t("Items"), () => (location.hash = href("resources", region, "table", id, "items")), {
        "aria-label": t("Items of {name}", { name: id }),
      }),
    button(t("Details"), () => (location.hash = href("resources", region, outline.kind, id)), {
      "aria-label": t("Details of {name}", { name: id }),
    }),
  );
}

/**
 * The clock that runs, or else the one that stopped last.
 * @param {Resource} resource
 */
function clock(resource) {
  const clocks = resource.lanes.map((lane) => clockOf(resource, lane)).filter(({ began }) => began);
  const last = clocks.sort((a, b) => (b.ended ?? Number.MAX_VALUE) - (a.ended ?? Number.MAX_VALUE))[0];
  if (!last?.began) return null;
  const seconds = (Math.max(0, (last.ended ?? now()) - last.began) / 1000).toFixed(1);
  const text = last.ended
    ? t("was {seconds} s without writes", { seconds })
    : t("no writes for {seconds} s", { seconds });
  return h("span", { role: "timer", class: `badge ${last.ended ? "" : "bad"}` }, text);
}

/**
 * @template {{node: string}} T
 * @param {string[]} zones
 * @param {T[]} things
 * @param {(thing: T) => HTMLElement} draw
 */
function inZones(zones, things, draw) {
  const cell = (/** @type {string} */ zone) => {
    const own = things.filter(({ node }) => zoneOf(node) === zone);
    return h("div", { "class": "cell", "role": "group", "aria-label": zone }, own.map(draw));
  };
  return h("div", { class: "columns" }, zones.map(cell));
}

/**
 * @param {Copy} copy
 * @param {string} region
 */
function chip({ name, role, node, isUp, leads, note, of }, region) {
  const named = of ? resourceLink(region, of.kind, of.id) : name;
  const kind = `chip${leads ? " leads" : ""}${isUp ? "" : " off"}`;
  return h(
    "div",
    { class: kind, title: node },
    h("strong", {}, term(role)),
    " ",
    named,
    note && h("em", {}, ` ${note}`),
  );
}

/**
 * @param {import("./model.js").Arrow} arrow
 * @param {string[]} zones
 */
function arrow({ from, to, isSynchronous, flows, text }, zones) {
  const [a, b] = [from, to].map(({ node }) => zones.indexOf(zoneOf(node)));
  const shape = `from-${Math.min(a, b)} to-${Math.max(a, b)} ${a === b ? "loop" : a < b ? "right" : "left"}`;
  const kind = `arrow ${shape}${isSynchronous ? "" : " dashed"}${flows ? "" : " off"}`;
  const label = t("From {from} to {to}: {text}", { from: zoneOf(from.node), to: zoneOf(to.node), text });
  return h(
    "div",
    { class: "way" },
    h("div", { "class": kind, "role": "img", "aria-label": label }, h("span", {}, a === b ? `↻ ${text}` : text)),
  );
}

/**
 * @param {any} volume
 * @param {string[]} zones
 * @param {(node: string) => boolean} isUp
 */
function volumeLanes({ log, groups }, zones, isUp) {
  const figures = log && { vdl: number(log.vdl), size: bytes(log.payload_bytes) };
  const caption = log
    ? t("Log acknowledged up to LSN {vdl} · {size} written", figures)
    : t("No writer has the volume open");
  const lanes = groups.slice(0, LANES_MAX).map((/** @type {any} */ { group, segments }) => {
    const largest = Math.max(1, ...segments.map((/** @type {any} */ one) => one.bytes ?? 0));
    const scale = 2 ** Math.ceil(Math.log2(largest));
    const sound = segments.filter((/** @type {any} */ one) => one.health === "sound" && isUp(one.node)).length;
    const title = t("Protection group {group} · {sound} of 6 segments healthy · a write needs 4", { group, sound });
    return h(
      "div",
      {},
      h("p", { class: "caption" }, title),
      inZones(zones, segments, (one) => segment(one, scale, isUp(one.node))),
    );
  });
  return [h("p", { class: "caption log" }, `↓ ${caption}`), lanes, more(groups.length)];
}

/**
 * @param {any} segment
 * @param {number} scale The bytes of a full bar.
 * @param {boolean} isUp
 */
function segment({ copy, health, bytes: size, behind, repair }, scale, isUp) {
  const state = isUp ? health : "away";
  const name = t("Segment {copy}", { copy });
  const share = repair ? repair.done / Math.max(1, repair.total) : (size ?? 0) / scale;
  const figures =
    state === "away" ? [] : [bytes(size ?? 0), behind > 0 && t("{count} behind", { count: number(behind) })];
  const note = [state !== "sound" && term(state), ...figures].filter(Boolean).join(" · ");
  const bar = h("progress", { "value": state === "away" ? 0 : share, "aria-label": name });
  return h("div", { class: `chip segment ${state === "away" ? "off" : state}` }, h("strong", {}, name), " ", note, bar);
}

/** @param {Copy[]} copies */
function ring(copies) {
  const up = copies.filter((copy) => copy.isUp).length;
  const text = t("Clients spread keys over a ring. {up} of {count} nodes answer, and nothing is replicated.", {
    up,
    count: copies.length,
  });
  const arcs = copies.map((copy, at) => {
    const arc = {
      "cx": 20,
      "cy": 20,
      "r": 15,
      "pathLength": copies.length,
      "stroke-dasharray": `0.92 ${copies.length}`,
      "stroke-dashoffset": -at,
    };
    return h("circle", { ...arc, class: copy.isUp ? `series-${at % 8}` : "gone" }, h("title", {}, copy.name));
  });
  return h(
    "p",
    { class: "caption" },
    h("svg", { "class": "ring", "viewBox": "0 0 40 40", "aria-hidden": "true" }, arcs),
    text,
  );
}
