// The shell around the pages: the address, the clock, the alarm that nothing fires, and the login.
//
// - PAGE-1: content older than 15 s is greyed, says its age, and has no verdict. The cause of the delay does not matter.
// - PAGE-2: a hidden page asks for nothing.

import { Refused, Unanswered, follow, identify, read, requestId } from "./api.js";
import { channelPage, channelsPage } from "./channels.js";
import { clusterPage } from "./cluster.js";
import { CHANGED } from "./dialogs.js";
import { h, patch } from "./dom.js";
import { editPage } from "./edit.js";
import { askForLogin, endSignOn, showWho } from "./login.js";
import { nowPage } from "./now.js";
import { icon } from "./parts.js";
import { runPage } from "./run.js";
import { runsPage } from "./runs.js";
import { schedulePage } from "./schedule.js";
import { schedulesPage } from "./schedules.js";
import { away, coming, lasting, now, setClock } from "./words.js";
import { clock, day, offerZones, zoneName } from "./zone.js";

/** @import { Cluster, Page, Shell } from "./types" */

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const main = byId("main");
const find = /** @type {HTMLInputElement} */ (byId("find"));

/** Milliseconds between two looks at the cluster. */
const PULSE = 5_000;
/** A page asks at most this part of the time: a slow answer is a costly one. */
const SHARE = 0.05;
/** Age at which content is greyed, in milliseconds: three missed loads. */
const OLD = 15_000;
/** Longest pause between two loads. Two slow answers fit beside it before the content is old. */
const PAUSE_MAX = 8_000;

/** @type {Cluster | undefined} */
let cluster;
let isLost = false;
let isPulsing = false;
/** Looks at the age of the page that is shown. */
let age = () => {};
/** Ends what the page before has begun. */
let leave = () => {};
/** The scroll position at which each entry of the history was left. The browser's own restoration comes before the content. @type {Map<string, number>} */
const places = new Map();
history.scrollRestoration = "manual";

/** Addresses and their pages. Names have no other characters, so an address leads to no other place of this host. */
const ROUTES = /** @type {[RegExp, (shell: Shell) => Page][]} */ ([
  [/^$/, nowPage],
  [/^schedules$/, schedulesPage],
  [/^runs$/, runsPage],
  [/^cluster$/, clusterPage],
  [/^channels$/, channelsPage],
  [/^channels\/new$|^namespaces\/[\w.-]+\/channels\/[\w.-]+\/edit$/, channelPage],
  [/^new$|^namespaces\/[\w.-]+\/schedules\/[\w.-]+\/edit$/, editPage],
  [/^namespaces\/[\w.-]+\/schedules\/[\w.@-]+$/, schedulePage],
  [/^namespaces\/[\w.-]+\/schedules\/[\w.@-]+\/runs\/[\w.-]+$/, runPage],
]);

/** @param {Shell} shell @returns {Page} */
function pageFor(shell) {
  const isPlain = !shell.path.split("/").some((part) => part === "." || part === "..");
  const [, page] = ROUTES.find(([form]) => isPlain && form.test(shell.path)) ?? [];
  return page?.(shell) ?? { title: "Nothing here", every: Infinity, load: async () => {}, draw: () => [h("h1", {}, "There is no such page")] };
}

/** Opens the page that the address names. */
function open() {
  leave();
  /** @type {HTMLDialogElement} */ (byId("dialog")).close();
  if (!history.state) history.replaceState(requestId(), "");
  const entry = history.state;
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  /** @type {Shell} */
  const shell = { path, query: new URLSearchParams(query), get cluster() { return isLost ? undefined : cluster; }, isOld: false, redraw, reload };
  const page = pageFor(shell);
  let [isOpen, isLoaded, isDrawn, timer, stream] = [true, false, false, 0, { path: "", close: () => {} }];
  /** The start of the load whose content is shown. The wall clock goes on while a laptop sleeps. */
  let loadedAt = 0;
  /** The reason why the last load failed. */
  let trouble = "";
  const isOld = () => isLoaded && page.every < Infinity && Math.abs(Date.now() - loadedAt) > OLD;

  function redraw() {
    if (!isOpen || !isLoaded) return;
    shell.isOld = isOld();
    showAge(shell.isOld ? now() - (Date.now() - loadedAt) : undefined, trouble);
    if (!isDrawn) main.replaceChildren();
    patch(main, page.draw());
    if (!isDrawn) scrollTo(0, places.get(entry) ?? 0);
    // The link that led here is gone, and the focus with it.
    if (!isDrawn && history.length > 1 && document.activeElement === document.body) main.focus({ preventScroll: true });
    isDrawn = true;
    document.title = `${page.title} · Belfry`;
    tick();
  }
  async function reload() {
    clearTimeout(timer);
    const begin = Date.now();
    let pause = page.every;
    try {
      await page.load();
      if (!isOpen) return;
      if (!isLoaded) performance.mark("shown");
      [isLoaded, loadedAt, trouble] = [true, begin, ""];
      pause = Math.max(pause, Math.min(PAUSE_MAX, (Date.now() - begin) / SHARE));
      redraw();
      listen();
    } catch (error) {
      trouble = /** @type {Error} */ (error).message;
      if (isOpen) fail(error, isLoaded);
      if (shell.isOld) redraw();
    }
    clearTimeout(timer);
    if (isOpen && !document.hidden && pause < Infinity) timer = setTimeout(reload, pause);
  }
  function listen() {
    const wanted = page.stream?.();
    if (wanted?.path === stream.path) return;
    stream.close();
    stream = wanted ? { path: wanted.path, close: follow(wanted.path, wanted.receive, wanted.revision) } : { path: "", close: () => {} };
  }
  age = () => {
    if (isOld() !== shell.isOld) redraw();
  };
  const again = () => {
    age();
    if (!document.hidden) reload();
  };
  document.addEventListener("visibilitychange", again);
  addEventListener(CHANGED, again);
  leave = () => {
    if (isOpen && isDrawn) places.set(entry, scrollY);
    isOpen = false;
    showAge(undefined, "");
    clearTimeout(timer);
    stream.close();
    document.removeEventListener("visibilitychange", again);
    removeEventListener(CHANGED, again);
  };
  // The former page has no age any more, so it must not stay while this one loads.
  const slow = setTimeout(() => isOpen && !isLoaded && patch(main, [h("p.soft", {}, "Loading…")]), 1_000);
  for (const one of document.querySelectorAll("nav a")) {
    const isHere = one.getAttribute("href") === `#/${path.split("/")[path.startsWith("namespaces/") ? 2 : 0]}`;
    if (isHere) one.setAttribute("aria-current", "page");
    else one.removeAttribute("aria-current");
  }
  if (document.activeElement !== find) find.value = (path === "schedules" && shell.query.get("filter")) || "";
  scrollTo(0, 0);
  return reload().finally(() => clearTimeout(slow));
}

/** PAGE-1. @param {number | undefined} loadedAt - Absent: the content is fresh. @param {string} trouble */
function showAge(loadedAt, trouble) {
  main.classList.toggle("old", loadedAt !== undefined);
  patch(byId("age"), loadedAt === undefined ? [] : [
    h("b", {}, "This page is out of date. It was loaded ", h("time", { datetime: new Date(loadedAt).toISOString(), "aria-live": "off" }, away(loadedAt)), "."),
    h("span", {}, trouble && `${trouble}. `, "The page keeps trying."),
  ]);
}

/** Says why a page cannot be shown. @param {any} error @param {boolean} isShown */
function fail(error, isShown) {
  if (error.code === 401) return logIn();
  if (!(error instanceof Refused || error instanceof Unanswered)) reportError(error);
  performance.mark("shown");
  if (!isShown) patch(main, [h("h1", {}, error.code === 404 ? "There is no such page" : "This cannot be shown"), h("p", {}, error.message)]);
}

// ---- the cluster: on every page

async function pulse() {
  if (document.hidden || isPulsing) return;
  isPulsing = true;
  try {
    const answer = await read("v1/cluster");
    [cluster, isLost] = [answer, false];
    setClock(answer.now);
    alarm();
    // Rights may have changed.
    await identify();
  } catch (error) {
    isLost = error instanceof Unanswered;
    alarm();
  }
  isPulsing = false;
}

function alarm() {
  patch(byId("alarm"), alarmInWords().map((text, index) => (index ? h("span", {}, text) : h("b", {}, text))));
}

/** @returns {string[]} */
function alarmInWords() {
  if (isLost) return ["This node does not answer.", "Other nodes serve the same pages."];
  if (!cluster || cluster.writable) return [];
  const silent = (cluster.nodes ?? []).filter((node) => node.answers === false).map((node) => node.node_id);
  const who = silent.length ? `Node ${silent.join(" and node ")} ${silent.length > 1 ? "do" : "does"} not answer.` : "No majority of the nodes answers.";
  return ["Nothing fires: there is no leader.", `${who} Once a majority does, missed instants are handled by each schedule's policy.`];
}

// ---- the clock, and times that move on

function tick() {
  const [time, name] = [clock(now()), zoneName()];
  patch(byId("clock"), [icon("clock"), h("b", {}, time), h("span", {}, name.replaceAll("_", " "))]);
  byId("clock").title = `${day(now())}. All times are in ${name}. Press to choose another zone.`;
  for (const one of document.querySelectorAll("time")) {
    const { lasting: lasts, coming: comes } = one.dataset;
    const inWords = lasts !== undefined ? lasting : comes !== undefined ? coming : away;
    const text = inWords(one.dateTime);
    if (one.textContent !== text) one.textContent = text;
  }
}

// ---- who reads

/** @param {string} [trouble] - The reason why the last login failed. */
function logIn(trouble = "") {
  leave();
  return askForLogin(trouble, start);
}

async function start() {
  await identify().catch((error) => error.code === 401 && Promise.reject(error));
  showWho();
  await Promise.all([open(), pulse()]);
}

// ---- the keyboard, and the field that finds

let typing = 0;
find.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(() => {
    const filter = find.value.trim();
    const address = filter ? `#/schedules?${new URLSearchParams({ filter })}` : "#/schedules";
    // The letters of one word are one step back.
    if (location.hash.startsWith("#/schedules")) location.replace(address);
    else location.hash = address;
  }, 250);
});
find.addEventListener("keydown", (event) => {
  // The first one found. The address has the filter that the list belongs to.
  const isFound = new URLSearchParams(location.hash.split("?")[1]).get("filter") === find.value.trim();
  const first = /** @type {HTMLElement | null} */ (document.querySelector("td.name a, a.found"));
  if (event.key === "Enter" && isFound) first?.click();
});
addEventListener("keydown", (event) => {
  const at = /** @type {HTMLElement} */ (event.target);
  if (event.key !== "/" || event.ctrlKey || event.metaKey || at.closest("input, textarea, select, dialog")) return;
  event.preventDefault();
  find.select();
});

offerZones(byId("clock"), /** @type {HTMLDialogElement} */ (byId("dialog")), () => dispatchEvent(new Event(CHANGED)));
byId("skip").onclick = () => main.focus();
document.addEventListener("visibilitychange", pulse);
addEventListener("hashchange", open);
setInterval(pulse, PULSE);
setInterval(() => {
  if (document.hidden) return;
  age();
  tick();
}, 1_000);
endSignOn().then((trouble) => start().catch(() => logIn(trouble)));
