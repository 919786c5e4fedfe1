// The forms that create resources. A resource's own page adds replicas to it.

import { caches, rds, tables } from "./aws.js";
import { openDialog } from "./dialog.js";
import { h, select } from "./dom.js";
import { withMembers } from "./kinds/cluster.js";
import { KINDS } from "./kinds/kinds.js";
import {
  cacheVersions,
  capacityFields,
  classField,
  databaseVersions,
  engineFields,
  multiAzField,
  nameField,
  nodeTypeField,
} from "./offers.js";
import { href, row } from "./parts.js";
import { regionNames } from "./state.js";
import { taskForm } from "./task.js";
import { t } from "./words.js";

/** @typedef {import("./task.js").Values} Values */

const MASTER = {
  MasterUsername: { label: t("Master user"), value: "app" },
  MasterUserPassword: { label: t("Password"), type: "password", empty: t("Empty: RDS manages it as a secret") },
  BackupRetentionPeriod: { label: t("Backup retention period in days"), value: 7 },
  StorageEncrypted: { label: t("Encryption at rest"), value: false },
};
const DATABASE = { label: t("Initial database name"), value: "app", empty: "" };
const KEY_TYPES = () => ({ S: t("String"), N: t("Number"), B: t("Binary") });

/** @type {(values: Values) => Values} */
const withPassword = (values) => (values.MasterUserPassword ? values : { ...values, ManageMasterUserPassword: true });

/** @type {Record<string, (region: string) => Omit<import("./task.js").Task, "title">>} The first field is the name. */
const FORMS = {
  "instance": (region) => ({
    fields: {
      DBInstanceIdentifier: nameField(),
      ...engineFields(region, databaseVersions, ["postgres", "mysql", "mariadb"]),
      DBInstanceClass: classField(region, "db.t3.micro"),
      AllocatedStorage: { label: t("Storage in GiB"), value: 20 },
      DBName: DATABASE,
      ...MASTER,
      MultiAZ: multiAzField(true),
    },
    calls: (values) => [rds("CreateDBInstance", withPassword(values))],
  }),
  "multi-az-cluster": (region) => ({
    fields: {
      DBClusterIdentifier: nameField(),
      ...engineFields(region, databaseVersions, ["postgres", "mysql"]),
      DBClusterInstanceClass: classField(region, "db.m6gd.large", null, (option) => option.SupportsClusters === "true"),
      AllocatedStorage: { label: t("Storage in GiB"), value: 100 },
      DatabaseName: DATABASE,
      ...MASTER,
    },
    calls: (values) => [rds("CreateDBCluster", { ...withPassword(values), StorageType: "gp3" })],
  }),
  "aurora": (region) => {
    const { MinCapacity, MaxCapacity } = capacityFields({});
    const when = (/** @type {Values} */ values) => values.DBInstanceClass === "db.serverless";
    return {
      fields: {
        DBClusterIdentifier: nameField(),
        ...engineFields(region, databaseVersions, ["aurora-postgresql", "aurora-mysql"]),
        DBInstanceClass: classField(region, "db.t3.medium"),
        MinCapacity: { ...MinCapacity, when },
        MaxCapacity: { ...MaxCapacity, when },
        readers: { label: t("Readers"), value: "1", choices: () => ["0", "1", "2"] },
        DatabaseName: DATABASE,
        ...MASTER,
      },
      calls: ({ DBInstanceClass, readers, MinCapacity, MaxCapacity, ...cluster }) => {
        const ServerlessV2ScalingConfiguration = MaxCapacity == null ? null : { MinCapacity, MaxCapacity };
        const create = rds("CreateDBCluster", { ...withPassword(cluster), ServerlessV2ScalingConfiguration });
        return withMembers(create, { Engine: cluster.Engine, DBInstanceClass }, 1 + Number(readers));
      },
    };
  },
  "table": () => ({
    fields: {
      TableName: nameField(),
      HASH: { label: t("Partition key"), value: "id" },
      HASH_TYPE: { label: t("Type of the partition key"), choices: KEY_TYPES },
      RANGE: { label: t("Sort key"), empty: "" },
      RANGE_TYPE: { label: t("Type of the sort key"), choices: KEY_TYPES, when: ({ RANGE }) => Boolean(RANGE) },
    },
    calls: (values) => {
      const keys = ["HASH", "RANGE"].filter((type) => values[type]);
      const KeySchema = keys.map((KeyType) => ({ AttributeName: values[KeyType], KeyType }));
      const AttributeDefinitions = keys.map((type) => ({
        AttributeName: values[type],
        AttributeType: values[`${type}_TYPE`],
      }));
      return [
        tables("CreateTable", {
          TableName: values.TableName,
          BillingMode: "PAY_PER_REQUEST",
          KeySchema,
          AttributeDefinitions,
        }),
      ];
    },
  }),
  "replication-group": (region) => ({
    fields: {
      ReplicationGroupId: nameField(),
      ...engineFields(region, cacheVersions, ["redis", "valkey"]),
      CacheNodeType: nodeTypeField("cache.t3.micro"),
      NumNodeGroups: { label: t("Shards"), value: 1 },
      ReplicasPerNodeGroup: { label: t("Replicas per shard"), value: 2 },
      TransitEncryptionEnabled: { label: t("Require TLS"), value: false },
    },
    calls: (values) => {
      const AutomaticFailoverEnabled = values.ReplicasPerNodeGroup > 0 || values.NumNodeGroups > 1;
      return [
        caches("CreateReplicationGroup", {
          ...values,
          ReplicationGroupDescription: values.ReplicationGroupId,
          AutomaticFailoverEnabled,
        }),
      ];
    },
  }),
  "memcached": (region) => ({
    fields: {
      CacheClusterId: nameField(),
      ...engineFields(region, cacheVersions, ["memcached"]),
      CacheNodeType: nodeTypeField("cache.t3.micro"),
      NumCacheNodes: { label: t("Nodes"), value: 3 },
    },
    calls: (values) => [
      caches("CreateCacheCluster", { ...values, AZMode: values.NumCacheNodes > 1 ? "cross-az" : "single-az" }),
    ],
  }),
  "serverless-cache": (region) => ({
    fields: {
      ServerlessCacheName: nameField(),
      Engine: engineFields(region, cacheVersions, ["valkey", "redis", "memcached"]).Engine,
    },
    calls: (values) => [caches("CreateServerlessCache", values)],
  }),
};

export function openCreate() {
  const [dialog, place, kinds] = [openDialog(t("Create a resource")), h("div"), Object.keys(FORMS)];
  let [kind, region] = [kinds[0], regionNames()[0]];
  const show = () => {
    // The picture shows a new resource by itself.
    const done = (/** @type {Values} */ values) => {
      if (!["", "#picture"].includes(location.hash))
        location.hash = href("resources", region, kind, Object.values(values)[0]);
    };
    place.replaceChildren(taskForm(dialog, region, { title: t("Create"), ...FORMS[kind](region), done }));
  };
  const choices = row(
    select(
      t("Kind"),
      kinds.map((name) => KINDS[name].title),
      { onchange: (event) => ((kind = kinds[event.target.selectedIndex]), show()) },
    ),
    select(t("Region"), regionNames(), { onchange: (event) => ((region = event.target.value), show()) }),
  );
  show();
  dialog.body.append(choices, place);
  choices.querySelector("select")?.focus();
}
