// IAM's users, with their access keys and their policies.

import { iam, listAll, send } from "../aws.js";
import { openDialog } from "../dialog.js";
import { h } from "../dom.js";
import { loaded } from "../loaded.js";
import { nameField } from "../offers.js";
import { badge, dateTime, facts, hint, href, listing, panel, row, snippet } from "../parts.js";
import { regionNames } from "../state.js";
import { taskButton } from "../task.js";
import { t } from "../words.js";

/** @typedef {import("../task.js").Task} Task */

const MANAGED = "arn:aws:iam::aws:policy/";
const RIGHTS = {
  ReadOnlyAccess: t("Read everything, change nothing"),
  AmazonRDSFullAccess: t("All of RDS and Aurora, without the console"),
  AmazonDynamoDBFullAccess: t("All of DynamoDB, without the console"),
  AmazonElastiCacheFullAccess: t("All of ElastiCache, without the console"),
  AdministratorAccess: t("Everything"),
};
const EXAMPLE = {
  Version: "2012-10-17",
  Statement: [{ Effect: "Allow", Action: ["quorate:ViewConsole"], Resource: "*" }],
};

/** @type {(values: unknown, answer: any) => void} */
function showKey(_, { AccessKey: { AccessKeyId, SecretAccessKey } }) {
  const variables = {
    AWS_ACCESS_KEY_ID: AccessKeyId,
    AWS_SECRET_ACCESS_KEY: SecretAccessKey,
    AWS_ENDPOINT_URL: location.origin,
    AWS_DEFAULT_REGION: regionNames()[0],
  };
  openDialog(t("New access key")).body.append(
    h("p", {}, t("The secret is shown only this once.")),
    h("p", {}, t("Its owner can sign in with it at {address}", { address: location.origin })),
    snippet(t("Access key ID"), AccessKeyId),
    snippet(t("Secret access key"), SecretAccessKey),
    snippet(
      "Shell",
      Object.entries(variables)
        .map(([name, value]) => `export ${name}=${value}`)
        .join("\n"),
    ),
  );
}

/** @type {Task} */
const NEW_USER = {
  title: t("Create a user with a key"),
  fields: { UserName: nameField(), rights: { label: t("Permissions"), choices: () => RIGHTS } },
  calls: ({ UserName, rights }) => {
    const attached = { UserName, PolicyArn: MANAGED + rights };
    return [
      iam("CreateUser", { UserName }, iam("DeleteUser", { UserName })),
      iam("AttachUserPolicy", attached, iam("DetachUserPolicy", attached)),
      iam("CreateAccessKey", { UserName }),
    ];
  },
  done: showKey,
};

/** @type {(region: string, name: string) => HTMLElement} */
function userPage(region, UserName) {
  const act = (/** @type {string} */ action, more = {}) => iam(action, { UserName, ...more });
  const inline = async () => {
    const names = await listAll(region, act("ListUserPolicies"), "PolicyNames");
    return Promise.all(names.map((PolicyName) => send(region, act("GetUserPolicy", { PolicyName }))));
  };
  const load = () =>
    Promise.all([
      listAll(region, act("ListAccessKeys"), "AccessKeyMetadata"),
      listAll(region, act("ListAttachedUserPolicies"), "AttachedPolicies"),
      inline(),
      listAll(region, act("ListGroupsForUser"), "Groups"),
    ]);
  /** @type {(title: string, name: string, value: string) => Task} */
  const write = (title, name, value) => ({
    title,
    fields: { PolicyName: nameField(name), PolicyDocument: { label: t("Policy"), type: "textarea", value } },
    calls: (values) => [act("PutUserPolicy", values)],
  });
  /** @type {(name: string, action: string, more: object) => HTMLElement | false} */
  const remove = (name, action, more) =>
    taskButton(region, { title: t("Remove"), calls: () => [act(action, more)] }, name);
  const keyRow = (/** @type {any} */ { AccessKeyId, Status, CreateDate }) => {
    const [title, next] = Status === "Active" ? [t("Deactivate"), "Inactive"] : [t("Activate"), "Active"];
    return [
      AccessKeyId,
      badge(Status),
      dateTime(CreateDate),
      row(
        taskButton(
          region,
          { title, calls: () => [act("UpdateAccessKey", { AccessKeyId, Status: next })] },
          AccessKeyId,
        ),
        taskButton(
          region,
          { title: t("Delete"), destroys: UserName, calls: () => [act("DeleteAccessKey", { AccessKeyId })] },
          AccessKeyId,
        ),
      ),
    ];
  };
  const choices = async () => (await listAll(region, iam("ListPolicies"), "Policies")).map(({ Arn }) => Arn);
  return loaded(`user ${UserName}`, load, ([keys, attached, own, groups]) => [
    h(
      "p",
      { class: "row" },
      h("strong", { class: "name grows" }, UserName),
      taskButton(
        region,
        {
          title: t("Delete"),
          note: t("Remove its keys and policies first."),
          destroys: UserName,
          calls: () => [act("DeleteUser")],
          done: () => (location.hash = href("admin", "keys")),
        },
        UserName,
      ),
    ),
    panel(
      t("Access keys"),
      listing([t("Access key ID"), t("Status"), t("Created"), ""], keys.map(keyRow), t("There are none.")),
      taskButton(region, { title: t("New access key"), calls: () => [act("CreateAccessKey")], done: showKey }),
    ),
    panel(
      t("Permissions"),
      facts(groups.map(({ GroupName }) => [t("Group"), GroupName])),
      listing(
        [t("Policy"), ""],
        [
          ...attached.map(({ PolicyName, PolicyArn }) => [
            PolicyName,
            remove(PolicyName, "DetachUserPolicy", { PolicyArn }),
          ]),
          ...own.map(({ PolicyName, PolicyDocument }) => [
            PolicyName,
            row(
              taskButton(region, write(t("Edit"), PolicyName, decodeURIComponent(PolicyDocument)), PolicyName),
              remove(PolicyName, "DeleteUserPolicy", { PolicyName }),
            ),
          ]),
        ],
        t("There are none."),
      ),
      row(
        taskButton(region, {
          title: t("Attach a policy"),
          fields: { PolicyArn: { label: t("Policy"), value: `${MANAGED}ReadOnlyAccess`, choices } },
          calls: (values) => [act("AttachUserPolicy", values)],
        }),
        taskButton(region, write(t("Write a policy"), "", JSON.stringify(EXAMPLE, null, 2))),
      ),
    ),
  ]);
}

/** @param {string} [user] */
export function keysView(user) {
  const [region] = regionNames();
  if (user) return userPage(region, user);
  const draw = (/** @type {any[]} */ users) => {
    const rows = users.map(({ UserName, CreateDate }) => [
      h("a", { href: href("admin", "keys", UserName) }, UserName),
      dateTime(CreateDate),
    ]);
    return listing([t("User"), t("Created")], rows, t("There are none."));
  };
  return panel(
    t("Users and keys"),
    hint(t("Administrators' keys belong to no user. The command “quorate keys list” shows them.")),
    loaded("users", () => listAll(region, iam("ListUsers"), "Users"), draw),
    taskButton(region, NEW_USER),
  );
}
