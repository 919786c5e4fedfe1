// SQL on any database. The gateway runs it with the Data API's code.

import { consoleSql, dataApi, list, rds, send } from "../aws.js";
import { form, h, input } from "../dom.js";
import { hint, listing, panel } from "../parts.js";
import { may } from "../permissions.js";
import { redraw } from "../state.js";
import { taskButton } from "../task.js";
import { sentence, t } from "../words.js";

const ROWS_MAX = 1_000;

/** @type {Map<string, {sql: string, answer?: any, problem?: string}>} The last statement on each database. */
const runs = new Map();

/** @type {(field: any) => string} */
function cell(field) {
  const [value] = Object.values(field);
  return field.isNull
    ? "NULL"
    : typeof value === "object"
      ? JSON.stringify(Object.values(value ?? {})[0])
      : String(value);
}

/** @type {(answer: any) => import("../dom.js").Child} */
function result({ columnMetadata, records, numberOfRecordsUpdated }) {
  if (!records) return hint(t("Done. Rows changed: {count}", { count: numberOfRecordsUpdated }));
  const rows = list(records)
    .slice(0, ROWS_MAX)
    .map((fields) => fields.map(cell));
  const more =
    records.length > ROWS_MAX &&
    hint(t("These are the first {shown} of {count} rows.", { shown: ROWS_MAX, count: records.length }));
  return [
    more,
    listing(
      list(columnMetadata).map(({ label }) => label),
      rows,
      t("No rows."),
    ),
  ];
}

/** @type {import("../kinds/kinds.js").Tab} */
export function queryTab({ arn, described, login }, region, kind) {
  const hasDataApi = described.HttpEndpointEnabled === "true";
  const enable = {
    title: t("Turn on the Data API"),
    note: t("No connection ends."),
    calls: () => [rds("EnableHttpEndpoint", { ResourceArn: arn })],
  };
  const offer = h("p", {}, kind === "aurora" && !hasDataApi && taskButton(region, enable));
  const isDirect = may("quorate:RunQuery");
  if (!isDirect && !(hasDataApi && may("rds-data:ExecuteStatement")))
    return panel(t("Query"), hint(t("Queries need the permission quorate:RunQuery, or Aurora's Data API.")), offer);
  const run = runs.get(arn);
  const isRunning = () => runs.has(arn) && !runs.get(arn)?.answer && !runs.get(arn)?.problem;
  const submit = async (/** @type {Record<string, string>} */ values) => {
    if (isRunning()) return;
    runs.set(arn, { sql: values.sql });
    redraw();
    const sent = send(
      region,
      (isDirect ? consoleSql : dataApi)("ExecuteStatement", {
        ...values,
        secretArn: values.password ? "" : values.secretArn,
        resourceArn: arn,
        includeResultMetadata: true,
      }),
    );
    runs.set(arn, {
      sql: values.sql,
      ...(await sent.then(
        (answer) => ({ answer }),
        (error) => ({ problem: sentence(error) }),
      )),
    });
    redraw();
  };
  return panel(
    t("Query"),
    hint(t("One statement at a time. It commits at once.")),
    form(
      submit,
      h(
        "label",
        { class: "wide" },
        h(
          "textarea",
          { "name": "sql", "aria-label": "SQL", "rows": 6, "required": true, "spellcheck": "false" },
          run?.sql,
        ),
      ),
      h("button", { class: "main" }, t("Run")),
      input(t("Database"), { name: "database", value: login?.database }),
      input(t("ARN of the secret to log in with"), {
        name: "secretArn",
        value: login?.secret,
        required: !isDirect,
        size: 40,
      }),
      isDirect && [
        input(t("Or a user"), { name: "username", value: login?.user }),
        input(t("Password"), { name: "password", type: "password" }),
      ],
    ),
    h("p", { class: "problem", role: "alert" }, run?.problem),
    h(
      "div",
      {},
      run?.problem?.includes("unsupported data type") &&
        hint(t("The Data API cannot return this type. Cast the column to text, or use a client from the Connect tab.")),
    ),
    h("div", {}, isRunning() && hint(t("Loading…")), run?.answer && result(run.answer)),
    offer,
  );
}
