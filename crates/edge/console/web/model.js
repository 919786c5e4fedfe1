// From the views of `quorate status` to what is drawn: zones, and for each resource its copies and the arrows between them.

import { KINDS } from "./kinds/kinds.js";
import { part } from "./state.js";
import { bytes, number, t, term } from "./words.js";

/**
 * @typedef {{name: string, zone: string, state: string, since?: number, leads: boolean}} NodeView
 * @typedef {{id: string, kind: string, engine: string, version: string, status: string, source?: string,
 *   is_serving?: boolean, endpoint?: number | string, without_effect?: string[]}} Outline
 * @typedef {{id: string, resource: string, shard?: number, kind: string, role: string, node?: string, engine?: string,
 *   in_sync: boolean, lag_ms?: number, lag_bytes?: number}} Row
 * @typedef {{name: string, role: string, node: string, isUp: boolean, leads: boolean, note: string, of?: Outline}} Copy
 * @typedef {{from: Copy, to: Copy, isSynchronous: boolean, flows: boolean, text: string}} Arrow
 * @typedef {{key: string, title: string, copies: Copy[], arrows: Arrow[], leader?: Copy, takesWrites: boolean}} Lane
 * @typedef {{region: string, outline: Outline, lanes: Lane[], volume?: any, table?: any, sentinels: Copy[]}} Resource
 * @typedef {{name: string, zones: string[], nodes: NodeView[], resources: Resource[], trouble?: string,
 *   isControlled: boolean}} Region
 */

const SERVING = ["leading", "following", "writing", "reading"];

/** A region without a quorum is still drawn as it was last known. */
const lastKnown = new Map();

/** @param {string} node */
export function zoneOf(node) {
  return node.replace(/-\d+$/, "");
}

/**
 * @param {string} name
 * @returns {Region}
 */
export function regionView(name) {
  const told = part(`live/status/${name}`);
  if (told?.status) lastKnown.set(name, told);
  const { status, outlines: all = [], volumes = [] } = lastKnown.get(name) ?? {};
  const outlines = all.filter((/** @type {Outline} */ { kind }) => !KINDS[kind].onlyTabs);
  const processes = part("live/processes");
  const nodes = nodeViews(name, status, processes);
  const isUp = (/** @type {string} */ node) => nodes.some((one) => one.name === node && one.state === "running");
  const known = { rows: status?.resources ?? [], outlines, isUp };
  const isRoot = (/** @type {Outline} */ one) =>
    !known.outlines.some((/** @type {Outline} */ other) => other.id === one.source);
  const engines = outlines.filter(isRoot).map((/** @type {Outline} */ outline) => {
    const volume = outline.kind === "aurora" && volumes.find((/** @type {any} */ one) => one.cluster === outline.id);
    const lanes = isCache(outline) ? shardLanes(outline, known) : [databaseLane(outline, known)];
    if (volume && !hasWriteQuorum(volume, isUp)) lanes[0].takesWrites = false;
    return {
      region: name,
      outline,
      lanes,
      volume,
      sentinels: isCache(outline) ? sentinels(outline, status.sentinels, isUp) : [],
    };
  });
  const tables = (part(`live/tables/${name}`) ?? []).map((/** @type {any} */ table) => ({
    region: name,
    outline: { id: table.name, kind: "table", engine: "DynamoDB", version: "", status: table.status },
    lanes: table.partitions.map((/** @type {any} */ partition) => partitionLane(partition, isUp)),
    table,
    sentinels: [],
  }));
  const zones = [...new Set(nodes.map((node) => node.zone))].sort();
  return {
    name,
    zones,
    nodes,
    resources: [...engines, ...tables],
    trouble: told?.trouble,
    isControlled: Boolean(processes),
  };
}

/**
 * @param {any} volume
 * @param {(node: string) => boolean} isUp
 */
function hasWriteQuorum({ groups }, isUp) {
  return groups.every(
    (/** @type {{segments: {node: string}[]}} */ { segments }) => segments.filter(({ node }) => isUp(node)).length >= 4,
  );
}

/** @param {Outline} outline */
function isCache(outline) {
  return ["replication-group", "cache-cluster", "serverless-cache", "memcached"].includes(outline.kind);
}

/**
 * `quorate up` knows at once that a node is killed or paused. The catalog finds out later, and knows all other cases.
 * @param {string} region
 * @param {any} status
 * @param {any[] | undefined} processes
 * @returns {NodeView[]}
 */
function nodeViews(region, status, processes) {
  /** @type {Map<string, NodeView>} */
  const nodes = new Map();
  for (const { node, zone, alive } of status?.nodes ?? []) {
    nodes.set(node, { name: node, zone, state: alive ? "running" : "down", leads: node === status.leader });
  }
  for (const { node, zone, state, since } of processes?.filter((row) => row.zone.slice(0, -1) === region) ?? []) {
    nodes.set(node, { name: node, zone, state, since, leads: state === "running" && node === status?.leader });
  }
  return [...nodes.values()];
}

/** @typedef {{rows: Row[], outlines: Outline[], isUp: (node: string) => boolean}} Known */

/**
 * @param {Outline} outline
 * @param {Known} known
 */
function members(outline, { rows, isUp }) {
  const own = rows.filter(
    (row) => row.resource === outline.id && (row.kind === "cache-node") === isCache(outline) && row.node,
  );
  const sameKind = own.filter((row) => (row.kind === "db-cluster-member") === (outline.kind === "aurora"));
  return sameKind.map((row) => {
    const node = row.node ?? "";
    const runs = isUp(node) && SERVING.includes(row.engine ?? "");
    const leads = ["primary", "writer"].includes(row.role);
    const note = runs ? "" : term(isUp(node) ? (row.engine ?? "starting") : "down");
    return { row, copy: { name: row.id, role: row.role, node, isUp: runs, leads, note } };
  });
}

/**
 * @param {Copy} from
 * @param {{row: Row, copy: Copy}} to
 * @param {boolean} isSynchronous
 * @param {string} how
 * @returns {Arrow}
 */
function arrow(from, { row, copy }, isSynchronous, how) {
  const flows = from.isUp && copy.isUp;
  const behind = row.lag_ms != null ? `${number(row.lag_ms)} ms` : row.lag_bytes != null && bytes(row.lag_bytes);
  const lag = isSynchronous && !row.in_sync ? t("catching up") : behind && t("lag {lag}", { lag: behind });
  const text = flows ? [how, lag].filter(Boolean).join(" · ") : t("stopped");
  return { from, to: copy, isSynchronous: isSynchronous && row.in_sync, flows, text };
}

/**
 * An instance or a cluster, with the read replicas below it.
 * @param {Outline} outline
 * @param {Known} known
 * @param {Copy} [source]
 * @returns {Lane}
 */
function databaseLane(outline, known, source) {
  const all = members(outline, known);
  const head = all.find(({ row }) => ["primary", "writer", "replica"].includes(row.role));
  const how =
    { "aurora": t("reads the log"), "multi-az-cluster": t("semi-synchronous") }[outline.kind] ?? t("synchronous");
  const arrows = head
    ? all.filter((one) => one !== head).map((one) => arrow(head.copy, one, outline.kind !== "aurora", how))
    : [];
  if (head && source) arrows.push(arrow(source, head, false, t("asynchronous")));
  const replicas = known.outlines.filter((other) => other.source === outline.id && other !== outline);
  const below = replicas.map((replica) => databaseLane(replica, known, head?.copy));
  const copies = all.map(({ copy }) => Object.assign(copy, outline.source ? { of: outline } : {}));
  return {
    key: "",
    title: "",
    copies: [...copies, ...below.flatMap((lane) => lane.copies)],
    arrows: [...arrows, ...below.flatMap((lane) => lane.arrows)],
    leader: head?.copy,
    takesWrites: Boolean(outline.is_serving && head?.copy.isUp),
  };
}

/**
 * @param {Outline} outline
 * @param {Known} known
 * @returns {Lane[]}
 */
function shardLanes(outline, known) {
  const all = members(outline, known);
  const shards = [...new Set(all.map(({ row }) => row.shard))];
  return shards.map((shard) => {
    const own = all.filter(({ row }) => row.shard === shard);
    const head = own.find(({ copy }) => copy.leads);
    const key = String(shard).padStart(4, "0");
    return {
      key,
      title: shards.length > 1 ? t("Shard {name}", { name: key }) : "",
      copies: own.map(({ copy }) => copy),
      arrows: head
        ? own.filter((one) => one !== head).map((one) => arrow(head.copy, one, false, t("asynchronous")))
        : [],
      leader: head?.copy,
      takesWrites: head ? head.copy.isUp && head.row.engine === "leading" : own.some(({ copy }) => copy.isUp),
    };
  });
}

/**
 * @param {Outline} outline
 * @param {any[]} all
 * @param {(node: string) => boolean} isUp
 * @returns {Copy[]}
 */
function sentinels(outline, all, isUp) {
  const watched = (/** @type {any} */ sentinel) =>
    Object.hasOwn(sentinel.caches, outline.id) ? sentinel.caches[outline.id] : null;
  if (!all.some(watched)) return [];
  return all.map((sentinel) => {
    const sees = isUp(sentinel.node) && watched(sentinel);
    const note = sees
      ? sees.down
        ? t("considers the primary down")
        : ""
      : term(isUp(sentinel.node) ? "starting" : "down");
    return { name: "", role: "Sentinel", node: sentinel.node, isUp: Boolean(sees), leads: false, note };
  });
}

/**
 * @param {any} partition
 * @param {(node: string) => boolean} isUp
 * @returns {Lane}
 */
function partitionLane(partition, isUp) {
  /** @type {{copy: Copy, lag?: number}[]} */
  const replicas = partition.replicas.map((/** @type {any} */ { node, answers, lag_entries }) => {
    const [leads, runs] = [node === partition.leader, answers && isUp(node)];
    const note = runs ? "" : term(isUp(node) ? "starting" : "down");
    return { copy: { name: "", role: leads ? "leader" : "follower", node, isUp: runs, leads, note }, lag: lag_entries };
  });
  const leader = replicas.find(({ copy }) => copy.leads)?.copy;
  const follow = (/** @type {Copy} */ from) =>
    replicas
      .filter(({ copy }) => copy !== from)
      .map(({ copy, lag }) => {
        const flows = from.isUp && copy.isUp;
        const text = flows ? `Raft · ${t("{count} behind", { count: number(lag ?? 0) })}` : t("stopped");
        return { from, to: copy, isSynchronous: true, flows, text };
      });
  const name = [partition.partition, partition.index].filter(Boolean).join(" · ");
  return {
    key: partition.partition,
    title: `${t("Partition {name}", { name })} · ${t("{count} items", { count: number(partition.items) })}`,
    copies: replicas.map(({ copy }) => copy),
    arrows: leader ? follow(leader) : [],
    leader,
    takesWrites: Boolean(leader?.isUp) && replicas.filter(({ copy }) => copy.isUp).length > 1,
  };
}
