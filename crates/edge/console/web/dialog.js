// A modal dialog. The browser keeps focus inside it, closes it on Escape, and gives focus back.

import { button, h } from "./dom.js";
import { sentence, t } from "./words.js";

/** @typedef {ReturnType<typeof openDialog>} Dialog */

let opened = 0;

/** @param {string} title */
export function openDialog(title) {
  const id = `dialog-${++opened}`;
  const [body, problem] = [h("div"), h("p", { role: "alert", class: "problem" })];
  const close = () => element.close();
  const head = h("header", {}, h("h2", { id }, title), button(t("Close"), close));
  const element = /** @type {HTMLDialogElement} */ (h("dialog", { "aria-labelledby": id }, head, problem, body));
  // Back and Forward leave the page that it belongs to.
  addEventListener("popstate", close);
  element.addEventListener("close", () => {
    removeEventListener("popstate", close);
    element.remove();
  });
  document.body.append(element);
  element.showModal();
  let isBusy = false;
  const complain = (/** @type {unknown} */ error) => {
    problem.textContent = sentence(error);
    problem.scrollIntoView({ block: "nearest" });
  };
  return {
    body,
    close,
    complain,
    /**
     * Does one thing at a time, and shows why it failed.
     * @param {() => Promise<unknown>} work
     */
    async attempt(work) {
      if (isBusy) return;
      isBusy = true;
      problem.textContent = "";
      element.setAttribute("aria-busy", "true");
      try {
        await work();
      } catch (error) {
        complain(error);
      } finally {
        isBusy = false;
        element.removeAttribute("aria-busy");
      }
    },
  };
}
