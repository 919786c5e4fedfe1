// A table's indexes, TTL, stream and point-in-time recovery.

import { list, send, tables } from "../aws.js";
import { h } from "../dom.js";
import { indexesOf, keysOf, typeOf } from "../items/search.js";
import { loaded } from "../loaded.js";
import { badge, dateTime, facts, href, listing, panel } from "../parts.js";
import { taskButton } from "../task.js";
import { number, t } from "../words.js";

/** @typedef {import("../task.js").Task} Task */
/** @typedef {(region: string, table: any) => HTMLElement} Panel */

/** @type {(text?: string) => string[]} */
const names = (text = "") =>
  text
    .split(",")
    .map((name) => name.trim())
    .filter(Boolean);

/** @type {(table: any) => Task} */
function createIndex(table) {
  const { ReadCapacityUnits, WriteCapacityUnits } = table.ProvisionedThroughput;
  /** @type {(text: string, KeyType: string) => {AttributeName: string, AttributeType: string, KeyType: string}[]} */
  const keys = (text, KeyType) =>
    names(text).map((one) => {
      const [AttributeName, type] = one.split(/:(?=[SNB]$)/);
      return { AttributeName, AttributeType: type ?? typeOf(table, AttributeName) ?? "S", KeyType };
    });
  return {
    title: t("Create an index"),
    note: t(
      "A key has up to four attributes, with commas between them. Write price:N for a number, and hash:B for binary.",
    ),
    fields: {
      IndexName: { label: t("Name") },
      hash: { label: t("Partition key") },
      range: { label: t("Sort key"), empty: "" },
      ProjectionType: { label: t("Projection"), choices: () => ["ALL", "KEYS_ONLY", "INCLUDE"] },
      included: { label: t("Attributes"), when: ({ ProjectionType }) => ProjectionType === "INCLUDE" },
    },
    calls: ({ IndexName, hash, range, ProjectionType, included }) => {
      const all = [...keys(hash, "HASH"), ...keys(range, "RANGE")];
      const Create = {
        IndexName,
        KeySchema: all.map(({ AttributeName, KeyType }) => ({ AttributeName, KeyType })),
        Projection: { ProjectionType, NonKeyAttributes: included && names(included) },
        ProvisionedThroughput: ReadCapacityUnits ? { ReadCapacityUnits, WriteCapacityUnits } : undefined,
      };
      const AttributeDefinitions = all.map(({ AttributeName, AttributeType }) => ({ AttributeName, AttributeType }));
      return [
        tables("UpdateTable", {
          TableName: table.TableName,
          AttributeDefinitions,
          GlobalSecondaryIndexUpdates: [{ Create }],
        }),
      ];
    },
  };
}

/** @type {Panel} */
function indexes(region, table) {
  const { TableName } = table;
  const rows = indexesOf(table).map(({ IndexName, IndexStatus, Projection, ItemCount }) => {
    const calls = () => [
      tables("UpdateTable", { TableName, GlobalSecondaryIndexUpdates: [{ Delete: { IndexName } }] }),
    ];
    return [
      h("a", { href: `${href("resources", region, "table", TableName, "items")}/index=${IndexName}` }, IndexName),
      IndexStatus ? "GSI" : "LSI",
      ...["HASH", "RANGE"].map((role) =>
        keysOf(table, IndexName, role)
          .map((name) => `${name}:${typeOf(table, name)}`)
          .join(", "),
      ),
      [Projection.ProjectionType, ...list(Projection.NonKeyAttributes)].join(" "),
      number(ItemCount ?? 0),
      badge(IndexStatus ?? table.TableStatus),
      IndexStatus && taskButton(region, { title: t("Delete"), destroys: IndexName, calls }, IndexName),
    ];
  });
  const heads = [t("Name"), t("Kind"), t("Partition key"), t("Sort key"), t("Projection"), t("Items"), t("Status"), ""];
  return panel(
    t("Indexes"),
    listing(heads, rows, t("There are none.")),
    taskButton(region, createIndex(table), TableName),
  );
}

/** @type {Panel} */
function ttl(region, { TableName, TableArn }) {
  const update = (/** @type {object} */ TimeToLiveSpecification) => [
    tables("UpdateTimeToLive", { TableName, TimeToLiveSpecification }),
  ];
  const draw = (/** @type {any} */ { TimeToLiveDescription: { TimeToLiveStatus, AttributeName } }) => {
    /** @type {Task} */
    const task = TimeToLiveStatus.startsWith("ENABL")
      ? { title: t("Disable TTL"), calls: () => update({ AttributeName, Enabled: false }) }
      : {
          title: t("Enable TTL"),
          note: t("An item is deleted once this attribute, in seconds since 1970, is in the past."),
          destroys: TableName,
          fields: { AttributeName: { label: t("Attribute") } },
          calls: (values) => update({ AttributeName: values.AttributeName, Enabled: true }),
        };
    return [
      facts([
        [t("Status"), TimeToLiveStatus],
        [t("Attribute"), AttributeName],
      ]),
      taskButton(region, task, TableName),
    ];
  };
  return panel(
    "TTL",
    loaded(`ttl ${TableArn}`, () => send(region, tables("DescribeTimeToLive", { TableName })), draw),
  );
}

/** @type {Panel} */
function stream(
  region,
  { TableName, StreamSpecification: { StreamEnabled = false, StreamViewType = "" } = {}, LatestStreamArn },
) {
  const update = (/** @type {object} */ StreamSpecification) => [
    tables("UpdateTable", { TableName, StreamSpecification }),
  ];
  const choices = () => ["NEW_AND_OLD_IMAGES", "NEW_IMAGE", "OLD_IMAGE", "KEYS_ONLY"];
  /** @type {Task} */
  const task = StreamEnabled
    ? {
        title: t("Disable the stream"),
        note: t("Its consumers get no further changes."),
        calls: () => update({ StreamEnabled: false }),
      }
    : {
        title: t("Enable the stream"),
        fields: { StreamViewType: { label: t("Type"), choices } },
        calls: (values) => update({ ...values, StreamEnabled: true }),
      };
  const shown = StreamEnabled
    ? [
        [t("Type"), StreamViewType],
        ["ARN", LatestStreamArn],
      ]
    : [];
  return panel(
    t("Stream"),
    facts([[t("Status"), StreamEnabled ? "ENABLED" : "DISABLED"], ...shown]),
    taskButton(region, task, TableName),
  );
}

/** @type {import("../kinds/kinds.js").Tab} */
export function tablePanels({ id, arn, described, backups }, region) {
  const recovery = (/** @type {any} */ { ContinuousBackupsDescription: { PointInTimeRecoveryDescription: it } }) =>
    facts([
      [t("Status"), it.PointInTimeRecoveryStatus],
      [t("Backup retention period in days"), it.RecoveryPeriodInDays],
      [
        t("Restorable"),
        it.LatestRestorableDateTime &&
          [it.EarliestRestorableDateTime, it.LatestRestorableDateTime].map((at) => dateTime(at * 1000)).join(" – "),
      ],
    ]);
  const load = () => send(region, tables("DescribeContinuousBackups", { TableName: id }));
  const pitr = panel(
    t("Point-in-time recovery"),
    loaded(`pitr ${arn}`, load, recovery),
    backups && taskButton(region, backups.schedule),
  );
  return [
    indexes(region, described),
    h("div", { class: "plots" }, ttl(region, described), stream(region, described), pitr),
  ];
}
