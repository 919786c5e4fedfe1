// Signing in with an access key. The browser signs a request for a ticket, so the secret never leaves it.

import { openSession } from "./api.js";
import { form, h, input } from "./dom.js";
import { hint } from "./parts.js";
import { redraw } from "./state.js";
import { sentence, t } from "./words.js";

const bytesOf = (/** @type {string} */ text) => new TextEncoder().encode(text).buffer;
const hex = (/** @type {ArrayBuffer} */ bytes) =>
  [...new Uint8Array(bytes)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const digest = async (/** @type {string} */ text) => hex(await crypto.subtle.digest("SHA-256", bytesOf(text)));

/** @type {(id: string, secret: string) => Promise<Record<string, string>>} AWS's Signature Version 4 of an empty POST to `/`. */
async function signedHeaders(id, secret) {
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  // Tickets are the same in all regions.
  const scope = [time.slice(0, 8), "us-east-1", "quorate-console", "aws4_request"];
  const request = [
    "POST",
    "/",
    "",
    `host:${location.host}`,
    `x-amz-date:${time}`,
    "",
    "host;x-amz-date",
    await digest(""),
  ];
  const signed = ["AWS4-HMAC-SHA256", time, scope.join("/"), await digest(request.join("\n"))];
  let mac = bytesOf(`AWS4${secret}`);
  for (const text of [...scope, signed.join("\n")]) {
    const key = await crypto.subtle.importKey("raw", mac, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
    mac = await crypto.subtle.sign("HMAC", key, bytesOf(text));
  }
  return {
    "x-amz-date": time,
    "authorization": `AWS4-HMAC-SHA256 Credential=${id}/${scope.join("/")}, SignedHeaders=host;x-amz-date, Signature=${hex(mac)}`,
  };
}

let problem = "";

/** @param {Record<string, string>} values */
async function signIn({ id, secret }) {
  try {
    const answer = await fetch("/", { method: "POST", headers: await signedHeaders(id.trim(), secret.trim()) });
    const { ticket, message } = await answer.json();
    if (!ticket) throw new Error(`${t("This key was refused.")} ${String(message).split("\n")[0]}`);
    await openSession(ticket);
    // Nothing that an earlier user loaded stays in the page.
    location.reload();
  } catch (error) {
    problem = sentence(error);
    redraw();
  }
}

/** @param {string} why */
export function signInView(why) {
  const fields = form(
    signIn,
    input(t("Access key ID"), { name: "id", required: true, autocomplete: "username" }),
    input(t("Secret access key"), {
      name: "secret",
      required: true,
      type: "password",
      autocomplete: "current-password",
    }),
    h("button", { class: "main" }, t("Sign in")),
  );
  return h(
    "section",
    { class: "panel lone fields" },
    h("h2", {}, t("Sign in")),
    h("p", { role: "alert", class: problem && "problem" }, problem || why),
    isSecureContext
      ? fields
      : h(
          "p",
          {},
          h("a", { href: `https://${location.host}/${location.hash}` }, t("Use https to sign in with an access key.")),
        ),
    hint(t("In test mode any key will do, and the commands below need --test.")),
    hint(t("On the gateway's host, this command opens the console without a key:")),
    h("pre", {}, "quorate console"),
    hint(t("This address is also an AWS API endpoint. These commands point the aws command line and SDKs here:")),
    h("pre", {}, 'eval "$(quorate env)"'),
    h("p", {}, h("a", { href: "/health" }, "health"), " · ", h("a", { href: "/metrics" }, "metrics")),
  );
}
