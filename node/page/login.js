// The login: by single sign-on or with a pasted token, and the button that says who reads.

import { Refused, accountName, change, hasSession, read } from "./api.js";
import { isShown, show } from "./dialogs.js";
import { byId, h, patch } from "./dom.js";
import { icon } from "./parts.js";
import { away } from "./words.js";

/** The address to which the provider sends the browser back. It must be registered there. */
const PAGE = location.origin + location.pathname;
/** Keeps the part of the address behind `#` during a sign-on. It cannot lead to another site. */
const PLACE = "place";

/** @param {unknown} error */
const inWords = (error) => (error instanceof Refused ? error.message : "This node does not answer. Try again.");

/** Ends a sign-on if the provider has just sent the browser back. @returns {Promise<string>} The reason of a failure. */
export async function endSignOn() {
  const { code, state, error, error_description: description } = Object.fromEntries(new URLSearchParams(location.search));
  const place = sessionStorage.getItem(PLACE);
  if (!state || !(code || error)) return "";
  sessionStorage.removeItem(PLACE);
  history.replaceState(null, "", `${PAGE}#${place ?? ""}`);
  // Any site can link here with a text of its own, so it counts only in a tab that began a sign-on.
  if (error) return place === null ? "" : `The provider refused the sign-on: ${description ?? error}`;
  return change("POST", "login", { page: PAGE, code, state }).then(() => "", inWords);
}

/**
 * Asks who the reader is.
 *
 * @param {string} trouble - The reason why the last login failed.
 * @param {() => Promise<void>} start - Opens the pages after a login.
 */
export async function askForLogin(trouble, start) {
  const { sso } = await read("login").catch(() => ({}));
  const wrong = h("p.wrong", { role: "alert" }, trouble);
  const fail = (/** @type {unknown} */ error) => { wrong.textContent = inWords(error); };
  const signOn = async () => {
    const { address } = await change("POST", "sso", { page: PAGE });
    sessionStorage.setItem(PLACE, location.hash.slice(1));
    location.assign(address);
  };
  const byProvider = sso && h("button.solid", { type: "button", onclick: () => signOn().catch(fail) }, `Log in with ${sso}`);
  const token = h("input", { type: "password", name: "token", required: true, autocomplete: "current-password" });
  // Browsers keep a password only together with a name.
  const username = h("input", { name: "username", value: "belfry", autocomplete: "username", hidden: true });
  const form = h("form.card.login", {},
    h("img", { src: "icon.svg", alt: "", width: 40, height: 40 }), h("h1", {}, "Log in to Belfry"), byProvider,
    h("p.soft", {}, sso ? "Or use a token." : "This cluster requires a token."),
    username, h("label", {}, "Token", token), wrong, h(sso ? "button" : "button.solid", {}, "Log in"),
    h("p.hint", {}, h("code", {}, "belfry account token NAME"), " makes one."));
  document.title = "Log in · Belfry";
  form.onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    try {
      await change("POST", "login", { token: token.value.trim() });
    } catch (error) {
      fail(error);
      const isNone = error instanceof Refused && ["NO_TOKEN", "INVALID_LOGIN"].includes(error.reason ?? "");
      if (isNone) wrong.textContent = "This is not a Belfry token. Tokens begin with belfry_.";
      return;
    }
    await start().catch(fail);
  };
  patch(byId("who"), []);
  byId("main").replaceChildren(form);
  (byProvider || token).focus();
}

/** Shows the account in the sidebar. */
export function showWho() {
  const name = accountName();
  if (!name) return;
  const button = byId("who");
  patch(button, [icon("person"), h("span.wide", {}, name)]);
  button.ariaLabel = `You are ${name}`;
  button.onclick = showAccount;
}

function showAccount() {
  const wrong = h("p.wrong", { role: "alert" });
  const logOut = () => change("POST", "logout").then(() => location.reload(), (error) => { wrong.textContent = `You are still logged in. ${inWords(error)}`; });
  const offer = () => showToken().catch((error) => { wrong.textContent = inWords(error); });
  show({ title: "Your account" }, [h("p", {}, "You are ", h("b.name", {}, accountName()), "."), wrong], h("div.row", {},
    hasSession() && h("button", { type: "button", onclick: offer }, "Token for the command line"),
    h("button.end", { type: "button", onclick: logOut }, "Log out")));
}

async function showToken() {
  const { token, expire_time: end } = await change("POST", "token");
  const field = h("input", { name: "token", readonly: true, value: token, onfocus: () => field.select() });
  const form = show({ title: "Token for the command line" }, [
    h("p", {}, "Run ", h("code", {}, "belfry login NODE:7400"),
      ` and paste it. It has your permissions, and expires ${away(end)} or when you log out here.`),
    h("label", {}, "Token", field),
  ], h("div.row", {}, h("button.solid.end", {}, "Close")));
  // The event of the dialog before this one is still to come.
  byId("dialog").addEventListener("close", function forget() {
    if (isShown(form)) return;
    field.remove();
    this.removeEventListener("close", forget);
  });
}
