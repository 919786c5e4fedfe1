// Calls as commands of the aws command line, and as Terraform. A password becomes a variable.

import { part } from "./state.js";

/** @typedef {import("./aws.js").Call} Call */

/** @type {Record<string, [string, Record<string, string>]>} The resource of each action, and the arguments that Terraform renames. */
const RESOURCES = {
  CreateDBInstance: [
    "aws_db_instance",
    {
      DBInstanceIdentifier: "identifier",
      DBInstanceClass: "instance_class",
      MasterUsername: "username",
      MasterUserPassword: "password",
    },
  ],
  CreateDBInstanceReadReplica: [
    "aws_db_instance",
    {
      DBInstanceIdentifier: "identifier",
      DBInstanceClass: "instance_class",
      SourceDBInstanceIdentifier: "replicate_source_db",
    },
  ],
  CreateDBCluster: [
    "aws_rds_cluster",
    {
      DBClusterIdentifier: "cluster_identifier",
      MasterUserPassword: "master_password",
      ServerlessV2ScalingConfiguration: "serverlessv2_scaling_configuration",
    },
  ],
  CreateTable: [
    "aws_dynamodb_table",
    { TableName: "name", AttributeDefinitions: "attribute", AttributeName: "name", AttributeType: "type" },
  ],
  CreateReplicationGroup: [
    "aws_elasticache_replication_group",
    { ReplicationGroupDescription: "description", CacheNodeType: "node_type" },
  ],
  CreateCacheCluster: ["aws_elasticache_cluster", { CacheClusterId: "cluster_id", CacheNodeType: "node_type" }],
  CreateServerlessCache: ["aws_elasticache_serverless_cache", { ServerlessCacheName: "name" }],
};

/** @type {(name: string, joint: string) => string} */
const words = (name, joint) => name.replace(/(?<=[a-z\d])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])/g, joint).toLowerCase();

/** @type {(text: string) => string} */
export const shellWord = (text) => (/^[\w.:/=@,+-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/** @type {(value: unknown) => string} */
const literal = (value) => JSON.stringify(value).replace(/([$%])\{/g, "$1$1{");

/** @type {(region: string, ...words: string[]) => string} A command for the gateway's host, whatever its data folder. */
export const quorate = (region, ...words) =>
  ["quorate", ...words, "--region", region, "--data", part("live/regions").data_folder].map(shellWord).join(" ");

/** @type {(region: string, call: Call) => string} */
export function command(region, { service, action, parameters }) {
  if (service === "pi-sessions")
    return quorate(region, "top", parameters.Identifier, "--end", String(parameters.Session));
  const options = Object.entries(parameters).map(([member, value]) => {
    const name = words(member, "-");
    if (typeof value === "boolean") return value ? `--${name}` : `--no-${name}`;
    if (member === "MasterUserPassword") return `--${name} "$PASSWORD"`;
    return `--${name} ${shellWord(typeof value === "object" ? JSON.stringify(value) : String(value))}`;
  });
  return [
    `aws ${service} ${words(action, "-")} --region ${region} --endpoint-url ${shellWord(location.origin)}`,
    ...options,
  ].join(" \\\n    ");
}

/** @type {(members: object, renamed: Record<string, string>) => string[]} */
function block(members, renamed) {
  const lines = Object.entries(members).flatMap(([member, value]) => {
    const name = renamed[member] ?? words(member, "_");
    if (member === "MasterUserPassword") return `${name} = var.password`;
    if (typeof value !== "object") return `${name} = ${literal(value)}`;
    return [value]
      .flat()
      .flatMap((item) =>
        member === "KeySchema"
          ? `${item.KeyType.toLowerCase()}_key = ${literal(item.AttributeName)}`
          : [`${name} {`, ...block(item, renamed), "}"],
      );
  });
  return lines.map((line) => `  ${line}`);
}

/** @type {(calls: Call[]) => string} Empty unless all of them create resources. */
export function terraform(calls) {
  if (!calls.every(({ action }) => action in RESOURCES)) return "";
  const resources = calls.map(({ action, parameters }, at) => {
    const [[type, renamed], { DBClusterIdentifier, ...own }] = [RESOURCES[action], parameters];
    // The provider refuses the patch level of Redis and Valkey.
    const shorter = action === "CreateReplicationGroup" &&
      own.EngineVersion && { EngineVersion: own.EngineVersion.split(".", 2).join(".") };
    if (action !== "CreateDBInstance" || !DBClusterIdentifier)
      return [`resource "${type}" "this" {`, ...block({ ...parameters, ...shorter }, renamed), "}"];
    const cluster = at > 0 ? "aws_rds_cluster.this.id" : literal(DBClusterIdentifier);
    return [
      `resource "aws_rds_cluster_instance" "member_${at}" {`,
      `  cluster_identifier = ${cluster}`,
      ...block(own, renamed),
      "}",
    ];
  });
  if (calls.some(({ parameters }) => parameters.MasterUserPassword))
    resources.push(['variable "password" { sensitive = true }']);
  return resources.map((lines) => lines.join("\n")).join("\n\n");
}
