// The shell around the pages: the address, the alarm that nothing fires, and the login.
//
// - PAGE-1: content older than 15 s is greyed, says its age, and has no verdict. The cause of the delay does not matter.
// - PAGE-2: a hidden page asks for nothing.

import { Refused, Unanswered, follow, identify, read, requestId } from "./api.js";
import { CHANGED, ask, show } from "./dialogs.js";
import { byId, h, patch } from "./dom.js";
import { askForLogin, endSignOn, showWho } from "./login.js";
import { deadEnd } from "./parts.js";
import { outdateCount, recount, showClock, showCount, showNodes, showPlace } from "./sidebar.js";
import { away, coming, lasting, now, setClock } from "./words.js";
import { offerZones } from "./zone.js";

/** @import { Child, Cluster, Page, Shell } from "./types" */
/** @typedef {(shell: Shell) => Page} View */

const main = byId("main");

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
/** True while the page that is shown has changes that are not saved. */
let hasDraft = () => false;
/** The scroll position at which each entry of the history was left. The browser's own restoration comes before the content. @type {Map<string, number>} */
const places = new Map();
history.scrollRestoration = "manual";

/** Addresses and their pages. Names have no other characters, so an address leads to no other place of this host. */
const ROUTES = /** @type {[RegExp, () => Promise<View>][]} */ ([
  [/^$/, async () => (await import("./now.js")).nowPage],
  [/^schedules$/, async () => (await import("./schedules.js")).schedulesPage],
  [/^runs$/, async () => (await import("./runs.js")).runsPage],
  [/^repairs$/, async () => (await import("./repairs.js")).repairsPage],
  [/^namespaces\/[\w.-]+\/repairs\/[\w.-]+$/, async () => (await import("./repairs.js")).repairPage],
  [/^cluster$/, async () => (await import("./cluster.js")).clusterPage],
  [/^channels$/, async () => (await import("./channels.js")).channelsPage],
  [/^channels\/new$|^namespaces\/[\w.-]+\/channels\/[\w.-]+\/edit$/, async () => (await import("./channels.js")).channelPage],
  [/^new$|^namespaces\/[\w.-]+\/schedules\/[\w.-]+\/edit$/, async () => (await import("./edit.js")).editPage],
  [/^namespaces\/[\w.-]+\/schedules\/[\w.@-]+$/, async () => (await import("./schedule.js")).schedulePage],
  [/^namespaces\/[\w.-]+\/schedules\/[\w.@-]+\/runs\/[\w.-]+$/, async () => (await import("./run.js")).runPage],
]);

const address = () => location.hash.replace(/^#\/?/, "").split("?");

/** @param {string} title @param {() => Child} draw @returns {View} */
const fixedView = (title, draw) => () => ({ title, every: Infinity, load: async () => {}, draw: () => [draw()] });

const noSuchPage = (why = "Check the address.") =>
  deadEnd("find", "There is no such page", why, h("a.button", { href: "#/schedules" }, "All schedules"));

/** Loads the code for the address. @returns {Promise<View>} */
async function loadView() {
  const [path] = address();
  const isPlain = !path.split("/").some((part) => part === "." || part === "..");
  const [, load] = ROUTES.find(([form]) => isPlain && form.test(path)) ?? [];
  if (!load) return fixedView("Nothing here", noSuchPage);
  try {
    return await load();
  } catch (error) {
    reportError(error);
    // A browser does not ask twice for a module that failed.
    return fixedView("Not loaded", () => deadEnd("out", "This cannot be shown", "A part of the dashboard did not load.",
      h("button", { onclick: () => location.reload() }, "Reload")));
  }
}

/** Opens the page that the address names. */
async function open() {
  const wanted = location.hash;
  const view = await loadView();
  if (location.hash === wanted) await enter(view);
}

/** Asks before a change of the address loses a draft. @param {any} event - Of the Navigation API. */
function guardDraft(event) {
  const { url, key, sameDocument } = event.destination;
  if (!hasDraft() || !sameDocument || !event.cancelable || url === location.href) return;
  event.preventDefault();
  ask({
    title: "Discard your changes?",
    lead: "They are not saved.",
    button: "Discard them",
    isGrave: true,
    isUnsigned: true,
    async send() {
      hasDraft = () => false;
      if (event.navigationType === "traverse") event.target.traverseTo(key);
      else location.assign(url);
      return [];
    },
  });
}

/** @param {View} view */
function enter(view) {
  leave();
  /** @type {HTMLDialogElement} */ (byId("dialog")).close();
  if (!history.state) history.replaceState(requestId(), "");
  const entry = history.state;
  const [path, query] = address();
  /** @type {Shell} */
  const shell = {
    path, query: new URLSearchParams(query), isOld: false, redraw, reload, showCount,
    get cluster() { return isLost ? undefined : cluster; },
  };
  const page = view(shell);
  hasDraft = () => isOpen && Boolean(page.hasDraft?.());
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
      recount();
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
  showPlace(path, shell.query);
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
  if (isShown) return;
  patch(main, [error.code === 404 ? noSuchPage(error.message) : deadEnd("out", "This cannot be shown", error.message)]);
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
  if (cluster || isLost) showNodes(isLost ? undefined : cluster);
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
  showClock();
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
  // The code of the first page travels while the node says who reads.
  loadView();
  await identify().catch((error) => error.code === 401 && Promise.reject(error));
  showWho();
  outdateCount();
  await Promise.all([open(), pulse()]);
  // The other pages follow at once: later the node may be away, or run another release.
  await Promise.allSettled(ROUTES.map(([, load]) => load()));
}

offerZones(byId("clock"), show, () => dispatchEvent(new Event(CHANGED)));
byId("skip").onclick = () => main.focus();
document.addEventListener("visibilitychange", pulse);
addEventListener(CHANGED, outdateCount);
addEventListener("hashchange", open);
/** @type {any} */ (window).navigation?.addEventListener("navigate", guardDraft);
addEventListener("beforeunload", (event) => hasDraft() && navigator.userActivation.hasBeenActive && event.preventDefault());
setInterval(pulse, PULSE);
setInterval(recount, PULSE);
setInterval(() => {
  if (document.hidden) return;
  age();
  tick();
}, 1_000);
endSignOn().then((trouble) => start().catch(() => logIn(trouble)));
