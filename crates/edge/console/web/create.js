// Creates a resource. Each field is named as in AWS's API.

import { dynamodb, query } from "./api.js";
import { openDialog } from "./dialog.js";
import { form, h, input, select } from "./dom.js";
import { announce, regionNames } from "./state.js";
import { t } from "./words.js";

/**
 * A field has a text to begin with, or a list of choices. A name that ends in `?` may stay empty.
 * @typedef {Record<string, string>} Values
 * @typedef {{title: string, action: string, fields: Record<string, string | string[]>,
 *   create: (region: string, action: string, values: Values) => Promise<unknown>}} Kind
 */

const MASTER = { "MasterUsername": "app", "MasterUserPassword?": "" };

/** @returns {Kind[]} */
function kinds() {
  return [
    {
      title: t("RDS: DB instance"),
      action: "CreateDBInstance",
      fields: {
        "DBInstanceIdentifier": "",
        "Engine": ["postgres", "mysql", "mariadb"],
        "MultiAZ": ["true", "false"],
        "DBInstanceClass": "db.t3.micro",
        "AllocatedStorage": "20",
        "DBName?": "app",
        ...MASTER,
      },
      create: rds,
    },
    {
      title: t("RDS: read replica"),
      action: "CreateDBInstanceReadReplica",
      fields: { "DBInstanceIdentifier": "", "SourceDBInstanceIdentifier": "", "AvailabilityZone?": "" },
      create: rds,
    },
    {
      title: t("RDS: Multi-AZ DB cluster"),
      action: "CreateDBCluster",
      fields: {
        "DBClusterIdentifier": "",
        "Engine": ["postgres", "mysql"],
        "DBClusterInstanceClass": "db.m6gd.large",
        "AllocatedStorage": "100",
        "StorageType": "gp3",
        "DatabaseName?": "app",
        ...MASTER,
      },
      create: rds,
    },
    {
      title: t("Aurora: DB cluster with a writer and a reader"),
      action: "CreateDBCluster",
      fields: {
        "DBClusterIdentifier": "",
        "Engine": ["aurora-postgresql", "aurora-mysql"],
        "DBInstanceClass": "db.t3.medium",
        "DatabaseName?": "app",
        ...MASTER,
      },
      create: aurora,
    },
    {
      title: t("DynamoDB: table"),
      action: "CreateTable",
      fields: {
        "TableName": "",
        "HASH AttributeName": "id",
        "HASH AttributeType": ["S", "N", "B"],
        "RANGE AttributeName?": "",
        "RANGE AttributeType": ["S", "N", "B"],
      },
      create: table,
    },
    {
      title: t("DynamoDB: replica of a global table"),
      action: "UpdateTable",
      fields: { TableName: "", RegionName: regionNames()[1] ?? "" },
      create: (region, action, { TableName, RegionName }) =>
        dynamodb(region, action, { TableName, ReplicaUpdates: [{ Create: { RegionName } }] }),
    },
    {
      title: t("ElastiCache: Redis or Valkey"),
      action: "CreateReplicationGroup",
      fields: {
        ReplicationGroupId: "",
        Engine: ["redis", "valkey"],
        CacheNodeType: "cache.t3.micro",
        NumNodeGroups: "1",
        ReplicasPerNodeGroup: "2",
        AutomaticFailoverEnabled: ["true", "false"],
      },
      create: (region, action, values) =>
        query(region, "elasticache", action, { ReplicationGroupDescription: values.ReplicationGroupId, ...values }),
    },
    {
      title: t("ElastiCache: Memcached"),
      action: "CreateCacheCluster",
      fields: {
        CacheClusterId: "",
        CacheNodeType: "cache.t3.micro",
        NumCacheNodes: "3",
        AZMode: ["cross-az", "single-az"],
      },
      create: (region, action, values) => query(region, "elasticache", action, { Engine: "memcached", ...values }),
    },
  ];
}

/** @type {Kind["create"]} */
function rds(region, action, values) {
  const isManaged = values.MasterUsername && !values.MasterUserPassword;
  return query(region, "rds", action, isManaged ? { ...values, ManageMasterUserPassword: "true" } : values);
}

/** @type {Kind["create"]} */
async function aurora(region, action, { DBInstanceClass, ...cluster }) {
  const { DBClusterIdentifier, Engine } = cluster;
  const created = await rds(region, action, cluster);
  for (const number of [1, 2]) {
    await rds(region, "CreateDBInstance", {
      DBInstanceIdentifier: `${DBClusterIdentifier}-${number}`,
      DBClusterIdentifier,
      Engine,
      DBInstanceClass,
    });
  }
  return created;
}

/** @type {Kind["create"]} */
function table(region, action, values) {
  const keys = ["HASH", "RANGE"].filter((type) => values[`${type} AttributeName`]);
  return dynamodb(region, action, {
    TableName: values.TableName,
    BillingMode: "PAY_PER_REQUEST",
    KeySchema: keys.map((KeyType) => ({ AttributeName: values[`${KeyType} AttributeName`], KeyType })),
    AttributeDefinitions: keys.map((type) => ({
      AttributeName: values[`${type} AttributeName`],
      AttributeType: values[`${type} AttributeType`],
    })),
  });
}

/** @param {[string, string | string[]]} field */
function field([declared, start]) {
  const name = declared.replace("?", "");
  if (Array.isArray(start)) return select(name, start, { name });
  if (name.endsWith("Password")) {
    return input(name, {
      name,
      type: "password",
      autocomplete: "new-password",
      placeholder: t("Empty: RDS manages it as a secret"),
    });
  }
  return input(name, { name, value: start, required: name === declared });
}

export function openCreate() {
  const [dialog, all, place] = [openDialog(t("Create a resource")), kinds(), h("div", { class: "fields" })];
  const show = (/** @type {Kind} */ { action, fields, create }) => {
    const submit = (/** @type {Values} */ { region, ...values }) =>
      dialog.attempt(async () => {
        await create(region, action, Object.fromEntries(Object.entries(values).filter(([, value]) => value !== "")));
        announce(t("{action} was accepted.", { action }));
        dialog.close();
      });
    const region = select(t("Region"), regionNames(), { name: "region" });
    place.replaceChildren(
      form(submit, region, Object.entries(fields).map(field), h("button", { class: "main" }, action)),
    );
  };
  const choice = select(
    t("Kind"),
    all.map(({ title }) => title),
    { onchange: (event) => show(all[event.target.selectedIndex]) },
  );
  show(all[0]);
  dialog.body.append(choice, place);
  choice.querySelector("select")?.focus();
}
