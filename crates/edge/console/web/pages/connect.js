// Endpoint, certificate and password of a resource, and lines to paste.

import { list, secrets, send } from "../aws.js";
import { openDialog } from "../dialog.js";
import { button, h } from "../dom.js";
import { facts, hint, panel, row, snippet } from "../parts.js";
import { may } from "../permissions.js";
import { quorate, shellWord } from "../scripts.js";
import { part } from "../state.js";
import { taskButton } from "../task.js";
import { t } from "../words.js";

/** @typedef {import("../kinds/kinds.js").Subject} Subject */
/** @typedef {import("../kinds/kinds.js").Endpoint} Endpoint */

const text = JSON.stringify;
const line = (/** @type {string[]} */ ...words) => words.map(shellWord).join(" ");

/** @type {(subject: Subject, endpoint: Endpoint) => Record<string, string>} */
function clients({ engine, login, hasTls, described }, { Address, Port }) {
  const [at, password] = [`host=${text(Address)}, port=${Port}`, "password=getpass.getpass()"];
  if (login && engine.includes("postgres")) {
    const url = `postgresql://${encodeURIComponent(login.user)}@${Address}:${Port}/${encodeURIComponent(login.database ?? "postgres")}?sslmode=verify-full&sslrootcert=ca.pem`;
    return {
      psql: line("psql", url),
      Python: `import getpass, psycopg\nclient = psycopg.connect(${text(url)}, ${password})`,
    };
  }
  if (login) {
    const { user, database = "mysql" } = login;
    const options = ["-h", Address, "-P", Port, "-u", user, "-D", database, "--ssl-ca=ca.pem"];
    return {
      mysql: line("mysql", ...options, "--ssl-mode=VERIFY_IDENTITY", "-p"),
      mariadb: line("mariadb", ...options, "--ssl-verify-server-cert", "-p"),
      Python: `import getpass, pymysql\nclient = pymysql.connect(${at}, user=${text(user)}, database=${text(database)}, ${password}, ssl={"ca": "ca.pem"})`,
    };
  }
  if (engine === "memcached") {
    return {
      Shell: hasTls
        ? line("openssl", "s_client", "-quiet", "-crlf", "-CAfile", "ca.pem", `${Address}:${Port}`)
        : line("telnet", Address, Port),
    };
  }
  const asks = described.AuthTokenEnabled === "true";
  const options = [at, hasTls && 'ssl=True, ssl_ca_certs="ca.pem"', asks && password].filter(Boolean).join(", ");
  return {
    "redis-cli": line(
      "redis-cli",
      "-c",
      "-h",
      Address,
      "-p",
      Port,
      ...(hasTls ? ["--tls", "--cacert", "ca.pem"] : []),
      ...(asks ? ["--askpass"] : []),
    ),
    "Python": `import ${asks ? "getpass, " : ""}redis\nclient = redis.${described.ClusterEnabled === "true" ? "RedisCluster" : "Redis"}(${options})`,
  };
}

/** @type {(login: NonNullable<Subject["login"]>, region: string) => HTMLElement | false} */
function password({ secret, holder, manage }, region) {
  const reveal = () => {
    const dialog = openDialog(t("Show the password"));
    dialog.attempt(async () => {
      const { SecretString } = await send(region, secrets("GetSecretValue", { SecretId: secret }));
      dialog.body.append(snippet(t("Password"), JSON.parse(SecretString).password));
    });
  };
  if (secret) return may("secretsmanager:GetSecretValue") && button(t("Show the password"), reveal);
  if (holder) return row(t("The same as for:"), holder);
  return row(t("It is not stored, so it cannot be shown."), taskButton(region, manage));
}

/** @type {import("../kinds/kinds.js").Tab} */
export function connectTab(subject, region, kind) {
  const { id, endpoint, readerEndpoint, login, hasTls, engine, described } = subject;
  const pem = `data:application/x-pem-file,${encodeURIComponent(part("live/regions")?.authorities[region])}`;
  const certificate = [t("Certificate authority"), h("a", { href: pem, download: "ca.pem" }, t("Download ca.pem"))];
  if (kind === "table") {
    return panel(
      t("Connect"),
      facts([[t("Endpoint"), location.origin], certificate]),
      hint(t("Clients need an access key. Create one under Administration.")),
      snippet(
        t("aws command"),
        line("aws", "dynamodb", "scan", `--table-name=${id}`, "--region", region, "--endpoint-url", location.origin),
      ),
      snippet(
        "Python",
        `import boto3\nclient = boto3.resource("dynamodb", ${text(region)}, endpoint_url=${text(location.origin)}).Table(${text(id)})`,
      ),
    );
  }
  if (!endpoint) return panel(t("Connect"), hint(t("It has no endpoint yet.")));
  const address = (/** @type {Endpoint | undefined} */ one) => one && `${one.Address}:${one.Port}`;
  // Memcached's own endpoint leads to any of its nodes, and each has other keys.
  const nodes = engine === "memcached" ? list(described.CacheNodes).map((node) => node.Endpoint) : [];
  return panel(
    t("Connect"),
    facts([
      [nodes.length > 0 ? t("Configuration endpoint") : t("Endpoint"), address(endpoint)],
      ...nodes.map((node) => [t("Node"), address(node)]),
      [t("Reader endpoint"), address(readerEndpoint)],
      [t("Master user"), login?.user],
      [t("Password"), login && password(login, region)],
      hasTls ? certificate : [],
    ]),
    engine !== "memcached" &&
      snippet(
        t("On the gateway's host"),
        quorate(
          region,
          "connect",
          `${subject.service === "elasticache" ? "cache" : kind === "instance" ? "db" : "cluster"}:${id}`,
        ),
      ),
    Object.entries(clients(subject, nodes[0] ?? endpoint)).map(([title, code]) => snippet(title, code)),
  );
}
