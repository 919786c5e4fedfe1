// The ends of a resource's logs, and the slow queries in them.

import { call } from "../api.js";
import { listAll, rds, send } from "../aws.js";
import { h } from "../dom.js";
import { loaded } from "../loaded.js";
import { hint, listing, panel } from "../parts.js";
import { t } from "../words.js";

/** @typedef {{name: string, text: string}} Log */

const NumberOfLines = 1_000;
/** A slow query in PostgreSQL's log and in MySQL's: its time and its text, and the milliseconds in one unit of that time. */
const SLOW = new Map([
  [/LOG: {2}duration: ([\d.]+) ms {2}[^:\n]*: (.*(?:\n\t.*)*)/g, 1],
  [/^# Query_time: ([\d.]+)[^]*?^SET timestamp=.*((?:\n(?!# ).*)*)/gm, 1_000],
]);

/** @type {(region: string, instance: string) => Promise<Log[]>} The newest file of each folder. */
async function ofInstance(region, DBInstanceIdentifier) {
  const files = await listAll(region, rds("DescribeDBLogFiles", { DBInstanceIdentifier }), "DescribeDBLogFiles");
  const newest = new Map(
    files
      .sort((a, b) => a.LastWritten - b.LastWritten)
      .map(({ LogFileName }) => [LogFileName.split("/")[0], LogFileName]),
  );
  return Promise.all(
    [...newest.values()].sort().map(async (LogFileName) => {
      const { LogFileData = "" } = await send(
        region,
        rds("DownloadDBLogFilePortion", { DBInstanceIdentifier, LogFileName, NumberOfLines }),
      );
      return { name: `${DBInstanceIdentifier}: ${LogFileName}`, text: LogFileData };
    }),
  );
}

/** @type {(logs: Log[], engine: string) => HTMLElement} */
function slowQueries(logs, engine) {
  const found = logs.flatMap(({ text }) =>
    [...SLOW].flatMap(([pattern, ms]) =>
      [...text.matchAll(pattern)].map(([, time, sql]) => ({ ms: Math.round(Number(time) * ms), sql })),
    ),
  );
  const rows = found.sort((a, b) => b.ms - a.ms).map(({ ms, sql }) => [ms, h("code", {}, sql.trim())]);
  const names = engine.includes("postgres") ? "log_min_duration_statement" : "slow_query_log, long_query_time";
  return panel(
    t("Slow queries"),
    hint(t("These are in the lines below. Parameters decide which are logged: {names}", { names })),
    listing([t("Milliseconds"), "SQL"], rows, t("There are none.")),
  );
}

/** @type {import("../kinds/kinds.js").Tab} */
export function logsTab({ id, arn, engine, instances, described }, region) {
  /** @type {() => Promise<Log[]>} */
  const load = async () =>
    instances
      ? (await Promise.all(instances.map((instance) => ofInstance(region, instance)))).flat()
      : (await call("logs", described.ReplicationGroupId ?? id)).map((/** @type {any} */ { name, lines }) => ({
          name,
          text: lines.join("\n"),
        }));
  return loaded(`logs ${arn}`, load, (logs) => [
    instances && slowQueries(logs, engine),
    logs.map(({ name, text }) => panel(name, h("div", { class: "tail", tabindex: 0 }, h("pre", { lang: "en" }, text)))),
  ]);
}
