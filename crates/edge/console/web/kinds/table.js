// A DynamoDB table.

import { list, send, tables } from "../aws.js";
import { retentionTask } from "../offers.js";
import { resourceLink, yesOrNo } from "../parts.js";
import { regionNames } from "../state.js";
import { bytes, number, t } from "../words.js";

const RETENTION_DAYS_MAX = 35;

/** @type {import("./kinds.js").Describe} */
export async function describeTable(region, TableName) {
  const it = (await send(region, tables("DescribeTable", { TableName }))).Table;
  const update = (/** @type {object} */ values) => [tables("UpdateTable", { TableName, ...values })];
  const [mode, units] = [it.BillingModeSummary?.BillingMode ?? "PROVISIONED", it.ProvisionedThroughput];
  const replicas = list(it.Replicas)
    .map((one) => one.RegionName)
    .filter((name) => name !== region);
  const others = regionNames().filter((name) => name !== region && !replicas.includes(name));
  const when = (/** @type {any} */ { BillingMode }) => BillingMode === "PROVISIONED";
  return {
    described: it,
    service: "dynamodb",
    id: TableName,
    arn: it.TableArn,
    status: it.TableStatus,
    engine: "dynamodb",
    dimension: "TableName",
    facts: [
      ...list(it.KeySchema).map((key) => [
        key.KeyType === "HASH" ? t("Partition key") : t("Sort key"),
        key.AttributeName,
      ]),
      [t("Items"), `${number(it.ItemCount)} · ${bytes(it.TableSizeBytes)}`],
      [
        t("Capacity"),
        mode === "PROVISIONED" ? `${units.ReadCapacityUnits} RCU · ${units.WriteCapacityUnits} WCU` : t("On demand"),
      ],

      ...replicas.map((name) => [t("Replica in {name}", { name }), resourceLink(name, "table", TableName)]),
      [t("Deletion protection"), yesOrNo(it.DeletionProtectionEnabled)],
    ],
    remove: {
      title: t("Delete"),
      note: t("This deletes {name} with all its data.", { name: TableName }),
      destroys: TableName,
      calls: () => [tables("DeleteTable", { TableName })],
    },
    changes: [
      {
        title: t("Set capacity"),
        note: t("Requests above a provisioned capacity are throttled."),
        fields: {
          BillingMode: {
            label: t("Capacity"),
            value: mode,
            choices: () => ({ PAY_PER_REQUEST: t("On demand"), PROVISIONED: t("Provisioned") }),
          },
          ReadCapacityUnits: { label: t("Read capacity units"), value: units.ReadCapacityUnits || 100, when },
          WriteCapacityUnits: { label: t("Write capacity units"), value: units.WriteCapacityUnits || 100, when },
        },
        calls: ({ BillingMode, ...ProvisionedThroughput }) => {
          if (!when({ BillingMode })) return update({ BillingMode });
          // Indexes need units of their own once the table has some.
          const indexes =
            mode === BillingMode
              ? []
              : list(it.GlobalSecondaryIndexes).map(({ IndexName }) => ({
                  Update: { IndexName, ProvisionedThroughput },
                }));
          return update({
            BillingMode,
            ProvisionedThroughput,
            GlobalSecondaryIndexUpdates: indexes.length > 0 ? indexes : null,
          });
        },
      },
      others.length > 0 && {
        title: t("Add a replica"),
        note: t("The table becomes global, and goes on serving."),
        fields: { RegionName: { label: t("Region"), choices: () => others } },
        calls: (Create) => update({ ReplicaUpdates: [{ Create }] }),
      },
      {
        title: t("Set deletion protection"),
        note: t("While it is on, a deletion is refused."),
        fields: {
          DeletionProtectionEnabled: { label: t("Deletion protection"), value: Boolean(it.DeletionProtectionEnabled) },
        },
        calls: update,
      },
    ],
    backups: {
      take: (BackupName) => tables("CreateBackup", { TableName, BackupName }),
      schedule: retentionTask(TableName, "days", RETENTION_DAYS_MAX, ({ days }) => [
        tables("UpdateContinuousBackups", {
          TableName,
          PointInTimeRecoverySpecification: {
            PointInTimeRecoveryEnabled: days !== 0,
            RecoveryPeriodInDays: days || undefined,
          },
        }),
      ]),
      restore: (TargetTableName, at) => [
        tables("RestoreTableToPointInTime", {
          SourceTableName: TableName,
          TargetTableName,
          RestoreDateTime: at / 1000,
        }),
      ],
    },
  };
}
