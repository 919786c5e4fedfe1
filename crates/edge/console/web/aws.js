// Calls of AWS's APIs as plain values, so that a form can show them before it sends them.

import { Refusal, call } from "./api.js";

/** @typedef {{service: string, action: string, parameters: Record<string, any>, undo?: Call}} Call */

/** The services that take forms and answer in XML. */
const QUERY = ["rds", "elasticache", "iam"];
/** @type {Record<string, string>} The items of all other lists are called `member`. */
const ITEMS = {
  Tags: "Tag",
  SnapshotArnsToRestore: "SnapshotArn",
  Parameters: "Parameter",
  ParameterNameValues: "ParameterNameValue",
  CacheNodeIdsToReboot: "CacheNodeId",
  CacheNodeIdsToRemove: "CacheNodeId",
  NodeGroupsToRemove: "NodeGroupToRemove",
};
/** XML does not tell a list from a structure. Lists have plural names, and so have these. */
const STRUCTURES = ["PendingModifiedValues", "CacheUsageLimits"];

/**
 * Empty parameters are left out. `undo` takes the call back if a later one of its task is refused.
 * @param {string} service
 * @returns {(action: string, parameters?: Record<string, any>, undo?: Call) => Call}
 */
function callsOf(service) {
  return (action, parameters = {}, undo) => {
    const given = Object.entries(parameters).filter(([, value]) => value != null && value !== "");
    return { service, action, parameters: Object.fromEntries(given), undo };
  };
}

export const rds = callsOf("rds");
export const caches = callsOf("elasticache");
export const tables = callsOf("dynamodb");
export const insights = callsOf("pi");
export const sessions = callsOf("pi-sessions");
export const iam = callsOf("iam");
export const cloudTrail = callsOf("cloudtrail");
export const cloudWatch = callsOf("cloudwatch");
export const secrets = callsOf("secretsmanager");
export const consoleSql = callsOf("sql");
export const dataApi = callsOf("rds-data");

/** @type {(value: any, path?: string) => [string, string][]} */
function flatten(value, path) {
  if (Array.isArray(value))
    return value.flatMap((item, at) => flatten(item, `${path}.${ITEMS[path ?? ""] ?? "member"}.${at + 1}`));
  if (typeof value !== "object") return [[path ?? "", String(value)]];
  return Object.entries(value).flatMap(([name, inner]) => flatten(inner, path ? `${path}.${name}` : name));
}

/** @type {(element: Element) => any} */
function fromXml(element) {
  const children = [...element.children];
  if (children.length === 0) return element.textContent;
  const isList = /(s|List|Target|KeyMetadata|^Auth)$/.test(element.tagName) && !STRUCTURES.includes(element.tagName);
  if (isList && children.every(({ tagName }) => tagName === children[0].tagName)) return children.map(fromXml);
  return Object.fromEntries(children.map((child) => [child.tagName, fromXml(child)]));
}

/** @type {(value: any) => any[]} An empty list of XML reads as an empty text. */
export const list = (value) => (Array.isArray(value) ? value : []);

/** @type {(region: string, call: Call) => Promise<any>} */
export async function send(region, { service, action, parameters }) {
  const isQuery = QUERY.includes(service);
  const sent = isQuery ? Object.fromEntries(flatten(parameters)) : parameters;
  const { ok, body } = await call("aws", { region, service, action, parameters: sent });
  const answer = isQuery
    ? fromXml(new DOMParser().parseFromString(body, "text/xml").documentElement)
    : JSON.parse(body || "{}", exact);
  if (ok) return answer[`${action}Result`] ?? answer;
  const code = String(answer.Error?.Code ?? answer.__type ?? "Refused").replace(/.*#/, "");
  throw new Refusal(code, `${answer.Error?.Message ?? answer.message ?? answer.Message} (${code})`);
}

/** @type {(name: string, value: unknown, context?: {source?: string}) => unknown} Keeps all digits of SQL's `bigint`. */
function exact(_, value, context) {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? (context?.source ?? `≈${value}`) : value;
}

/** @type {(region: string, call: Call, member: string) => Promise<any[]>} The items of all pages. */
export async function listAll(region, call, member) {
  const { [member]: items, Marker, NextToken, LastEvaluatedBackupArn } = await send(region, call);
  const next = Object.entries({ Marker, NextToken, ExclusiveStartBackupArn: LastEvaluatedBackupArn }).find(
    ([, token]) => token,
  );
  if (!next) return list(items);
  return [
    ...list(items),
    ...(await listAll(region, { ...call, parameters: { ...call.parameters, [next[0]]: next[1] } }, member)),
  ];
}
