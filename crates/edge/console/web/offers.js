// Fields whose choices are the engines, versions, classes and zones that a region has.

import { caches, list, listAll, rds } from "./aws.js";
import { regionView } from "./model.js";
import { part } from "./state.js";
import { t } from "./words.js";

/** @typedef {import("./task.js").Field} Field */
/** @typedef {import("./task.js").Task} Task */

const { compare } = new Intl.Collator("en", { numeric: true });

/** @type {(texts: string[]) => string[]} */
const sorted = (texts) => [...new Set(texts)].sort(compare);

/** @type {(region: string, filter?: object) => Promise<any[]>} */
export const databaseVersions = (region, filter) =>
  listAll(region, rds("DescribeDBEngineVersions", filter), "DBEngineVersions");

/** @type {typeof databaseVersions} */
export const cacheVersions = (region, filter) =>
  listAll(region, caches("DescribeCacheEngineVersions", filter), "CacheEngineVersions");

/** @type {(region: string, versions: typeof databaseVersions, engines: string[]) => Record<string, Field>} */
export function engineFields(region, versions, engines) {
  const offered = async () => {
    const all = await versions(region);
    return engines.filter((engine) => all.some(({ Engine }) => Engine === engine));
  };
  return {
    Engine: { label: t("Engine"), choices: offered },
    EngineVersion: {
      label: t("Version"),
      choices: async ({ Engine }) =>
        Engine ? sorted((await versions(region, { Engine })).map((one) => one.EngineVersion)).reverse() : [],
    },
  };
}

/** @type {(region: string, value: string, of?: any, fits?: (option: any) => boolean) => Field} Without `of`, the form names the engine. */
export function classField(region, value, of, fits = () => true) {
  /** @type {Field["choices"]} */
  const choices = async (values) => {
    const { Engine, EngineVersion } = of ?? values;
    if (!Engine) return [];
    const options = await listAll(
      region,
      rds("DescribeOrderableDBInstanceOptions", { Engine, EngineVersion, MaxRecords: 1_000 }),
      "OrderableDBInstanceOptions",
    );
    return sorted([...options.filter(fits).map((one) => one.DBInstanceClass), ...(of ? [value] : [])]);
  };
  return { label: t("Instance class"), value, choices };
}

/** @type {(region: string, of: any) => Field} */
export function upgradeField(region, { Engine, EngineVersion }) {
  const choices = async () =>
    list((await databaseVersions(region, { Engine, EngineVersion }))[0]?.ValidUpgradeTarget).map(
      (one) => one.EngineVersion,
    );
  return { label: t("Newer version"), choices };
}

/** @type {typeof upgradeField} */
export function cacheUpgradeField(region, { Engine, EngineVersion }) {
  const choices = async () =>
    sorted((await cacheVersions(region, { Engine })).map((one) => one.EngineVersion)).filter(
      (version) => compare(version, EngineVersion) > 0,
    );
  return { label: t("Newer version"), choices };
}

/** @type {(value: string) => Field} */
export const nodeTypeField = (value) => ({
  label: t("Node type"),
  value,
  choices: () => part("live/regions").cache_node_types,
});

/** @type {(region: string) => Field} */
export const zoneField = (region) => ({
  label: t("Zone"),
  empty: "",
  choices: () => Object.fromEntries([["", t("Any")], ...regionView(region).zones.map((zone) => [zone, zone])]),
});

/** @type {(value?: string) => Field} */
export const nameField = (value) => ({ label: t("Name"), value });

/** @type {Record<string, Field>} */
export const WHEN = { ApplyImmediately: { label: t("Apply immediately"), value: true } };

/** @type {(name: string, member: string, days: number, calls: Task["calls"]) => Task} Fewer days than these destroy backups. */
export const retentionTask = (name, member, days, calls) => ({
  title: t("Set retention"),
  note: t("Older automated backups are deleted. With 0 days, all of them are."),
  destroys: name,
  unless: (values) => values[member] >= days,
  fields: { [member]: { label: t("Backup retention period in days"), value: days } },
  calls,
});

/** @type {(of: any) => Record<string, Field>} */
export const capacityFields = ({ MinCapacity = 0, MaxCapacity = 4 }) => ({
  MinCapacity: { label: t("Minimum capacity in ACUs; 0 lets it pause"), value: Number(MinCapacity) },
  MaxCapacity: { label: t("Maximum capacity in ACUs"), value: Number(MaxCapacity) },
});

/** @type {(value: boolean) => Field} */
export const multiAzField = (value) => ({ label: t("Multi-AZ: a standby in another zone"), value });
