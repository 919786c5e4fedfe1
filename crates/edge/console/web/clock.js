// The clock of "time without writes": from the moment a leader is gone to the moment another one serves.
// It goes by the region's own state. A drill measures the same with real clients.

import { announce } from "./state.js";
import { t } from "./words.js";

/** @typedef {{leader?: string, began?: number, ended?: number}} Clock */

/** A resource in one of these states is not meant to take writes. */
const LOCKED = ["inaccessible-encryption-credentials", "inaccessible-encryption-credentials-recoverable"];
const AT_REST = ["creating", "deleting", "stopping", "stopped", "starting", "failed", ...LOCKED];

/** @type {Map<string, Clock>} */
const clocks = new Map();

/**
 * @param {import("./model.js").Resource} resource
 * @param {import("./model.js").Lane} lane
 */
function keyOf({ region, outline }, lane) {
  return [region, outline.kind, outline.id, lane.key].join(" ");
}

/**
 * @param {import("./model.js").Resource} resource
 * @param {import("./model.js").Lane} lane
 * @returns {Clock}
 */
export function clockOf(resource, lane) {
  return clocks.get(keyOf(resource, lane)) ?? {};
}

export function isAnyRunning() {
  return [...clocks.values()].some(({ began, ended }) => began && !ended);
}

/** What happened while the page did not watch is not known. */
export function forgetClocks() {
  clocks.clear();
}

/**
 * Starts and stops the clocks by the regions as they are at this moment.
 * @param {import("./model.js").Region[]} regions
 * @param {number} at
 */
export function observe(regions, at) {
  const gone = new Set(clocks.keys());
  for (const { nodes, resources } of regions) {
    for (const resource of resources) {
      if (AT_REST.includes(resource.outline.status.toLowerCase()) || resource.outline.kind === "memcached") continue;
      for (const lane of resource.lanes) {
        const key = keyOf(resource, lane);
        gone.delete(key);
        // A clock begins with the first time that writes are taken.
        const clock = clocks.get(key) ?? (lane.takesWrites ? {} : null);
        if (!clock) continue;
        const lostAt = nodes.find((node) => node.name === clock.leader && node.state !== "running")?.since;
        clocks.set(key, step(clock, lane, lostAt, at, resource.outline.id));
      }
    }
  }
  gone.forEach((key) => clocks.delete(key));
}

/**
 * @param {Clock} clock
 * @param {import("./model.js").Lane} lane
 * @param {number | undefined} lostAt When the last leader's node was killed or paused.
 * @param {number} at
 * @param {string} name
 * @returns {Clock}
 */
function step(clock, lane, lostAt, at, name) {
  const runs = Boolean(clock.began && !clock.ended);
  if (!lane.takesWrites) {
    if (!runs) announce(t("{name} takes no writes.", { name }));
    return { leader: clock.leader, began: Math.min(runs ? (clock.began ?? at) : at, lostAt ?? at) };
  }
  const leader = lane.leader?.node;
  // A failover can be over between two looks.
  const began = runs ? clock.began : leader !== clock.leader && lostAt;
  if (!began) return { ...clock, leader };
  announce(t("{name} takes writes again.", { name }));
  return { leader, began, ended: Math.max(at, began) };
}
