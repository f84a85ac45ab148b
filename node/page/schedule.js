// A schedule: its troubles and its last failure, its account, its last hundred runs, its next instants, and its changes.

import { Refused, may, read, readLatest, readSchedules, withQuery } from "./api.js";
import { backfill, backfillNotice } from "./backfills.js";
import { chain, readChain } from "./chain.js";
import { changesOf } from "./changes.js";
import { card, doubts } from "./concerns.js";
import { account } from "./coverage.js";
import { about, pause, resume, stops, trigger } from "./dialogs.js";
import { h, withLinks } from "./dom.js";
import { durations } from "./durations.js";
import { plainText } from "./output.js";
import { badge, instants, largeStrip, legend } from "./strip.js";
import { fireLine, preview as previewOf } from "./timing.js";
import { away, count, link, now, short, textIn, why } from "./words.js";
import { moment } from "./zone.js";

/** @import { Attention, Backfill, Coverage, Fire, Page, Preview, Run, Schedule, Shell, Target } from "./types" */

const RUNS = 100;
/** Instants to come that the list has. */
const LISTED = 8;
/** Lines of the last failure's output. */
const LINES = 6;
/** Milliseconds for which changed rows are gathered. A backfill changes dozens in a second. */
const GATHERED = 200;
const FAILURES = ["FAILED", "TIMED_OUT", "UNKNOWN"];

/** @param {Shell} shell @returns {Page} */
export function schedulePage({ path: name, redraw }) {
  /** Absent: it was deleted. @type {Schedule | undefined} */
  let schedule;
  /** @type {Run[]} */
  let runs = [];
  /** @type {Backfill[]} */
  let backfills = [];
  /** @type {Attention} */
  let attention = {};
  /** @type {Coverage} */
  let coverage = {};
  /** @type {Preview} */
  let preview = {};
  let previewed = "";
  let [revision, drawing] = [0, 0];
  /** @type {string | undefined} */
  let chosen;
  /** The newest run that did not succeed, with its output. @type {Run | undefined} */
  let failure;
  let failureOf = "";
  /** @type {import("./chain.js").Member[]} */
  let members = [];
  const changes = changesOf(name, redraw);

  /** The timing in words, and its next instants by its own clocks. An older node cannot say them. */
  const describe = async (/** @type {Schedule} */ schedule) => {
    const key = `${schedule.etag} ${schedule.status?.next_times?.[0]}`;
    if (key === previewed) return;
    preview = schedule.timing.include ? await previewOf(name, schedule.timing).catch(() => ({})) : {};
    previewed = key;
  };

  /** Rows that changed, or came. @param {{ runs?: Run[] }} message */
  const receive = ({ runs: changed = [] }) => {
    if (!changed.length) return;
    const all = new Map([...runs, ...changed].map((run) => [run.name, run]));
    runs = [...all.values()].sort((one, two) => Date.parse(two.nominal_time) - Date.parse(one.nominal_time)).slice(0, RUNS);
    drawing ||= setTimeout(() => {
      drawing = 0;
      redraw();
    }, GATHERED);
  };

  /** Reads the last failure if there is a new one, or a verdict on one. @param {Schedule} schedule */
  const findFailure = async ({ status: { last_failure_time: time, unsuccessful_count: many } = {} }) => {
    const key = `${time} ${many} ${failure?.state === "UNKNOWN" && now()}`;
    if (key === failureOf || !(many || failure)) return;
    const { runs: [newest] = [] } = await read(`v1/${name}/runs`, { states: FAILURES, page_size: 1 });
    failure = newest && await read(`v1/${newest.name}`).catch(() => newest);
    failureOf = key;
  };

  /** @param {Fire[]} fires */
  const history = (fires) => {
    const all = instants(runs, fires);
    const choose = (/** @type {string} */ id) => {
      if (id === chosen) return;
      chosen = id;
      redraw();
    };
    return [
      h("section.history", {},
        h("h2", {}, "Its last runs", h("a.aside", { href: runsOf(name) }, "All runs"), Boolean(schedule?.status?.unsuccessful_count) && h("a.aside", { href: runsOf(name, FAILURES) }, "All failures")),
        all.length ? largeStrip(all, chosen, choose) : h("p.soft", {}, "It has not run yet."), legend()),
      durations(runs, schedule, chosen, choose),
    ];
  };

  return {
    title: short(name),
    every: 8_000,
    async load() {
      const [[one], rows, open, judged] = await Promise.all([
        readSchedules([name], { with_words: true }),
        read(`v1/${name}/runs`, { page_size: RUNS }),
        read(`v1/${name}/backfills`).catch(() => ({})),
        readLatest(`v1/${name}:attention`).catch(unlessDeleted),
      ]);
      if (!one && !rows.runs) throw new Refused({ code: 404, message: `There is no schedule ${short(name)}.` });
      // The account reaches back as far as the bars do, and to the oldest debt.
      const starts = [rows.runs?.at(-1)?.window_start_time, one?.status?.oldest_owed_time].flatMap((time) => (time ? Date.parse(time) : []));
      const from = rows.next_page_token && new Date(Math.min(now(), ...starts) - 1).toISOString();
      // An older node behind the same address does not know this call.
      coverage = await read(`v1/${name}:coverage`, { from_time: from }).catch((error) => (error.code === 400 ? {} : unlessDeleted(error)));
      [schedule, runs, attention] = [one, rows.runs ?? [], judged];
      revision ||= rows.revision ?? 0;
      backfills = (open.backfills ?? []).filter((/** @type {Backfill} */ { state }) => state === "RUNNING" || state === "PAUSED");
      [members] = await Promise.all([one ? readChain(one) : [], changes.load(one), one && describe(one), one && findFailure(one)]);
    },
    stream: () => ({ path: `v1/${name}/runs:watch`, revision, receive }),
    draw() {
      const [namespace, own] = short(name).split("/");
      const title = h("h1", {}, h("a.soft", { href: `#/schedules?filter=${namespace}/` }, namespace, "/"), own);
      if (!schedule) return [title, h("p.notice", {}, h("b", {}, "Deleted. "), "The ledger keeps its runs for a while."), history([]), h("div.columns", {}, changes.draw(undefined))];

      const { timing, status = {}, labels = {} } = schedule;
      const words = status.words ?? {};
      const zone = status.leader_time_zone || timing.time_zone || "UTC";
      const next = (status.next_times ?? []).map((time) => ({ time }));
      const isToCome = (/** @type {Fire} */ { time }) => Date.parse(time) > now();
      // Only the ledger knows which instants have come and have no row. They are the first of its next ones.
      const fires = schedule.state === "PAUSED" ? [] : [...next.filter((fire) => !isToCome(fire)), ...(preview.fires ?? next).filter(isToCome)];
      const warnings = [...new Set(preview.warnings ?? status.warnings)];
      return [
        h("div.head", {}, title, may("RUN", name) && buttons(schedule)),
        schedule.description && h("p.sentence", { dir: "auto" }, withLinks(schedule.description)),
        h("p.sentence", {}, preview.description ?? words.timing),
        h("p.labels.soft", {}, Object.entries(labels).map(([key, value]) => h("span", {}, `${key}=${value}`))),
        notices(schedule, backfills),
        doubts(attention),
        h("div.concerns", {}, attention.concerns?.map((concern) => card(concern, undefined, name))),
        failure && lastFailure(failure, attention),
        chain(members),
        // The runs and the account of a schedule with items are those of its items.
        status.items ? items(name, status.items) : [account(name, coverage, runs, preview.fires ?? []), history(fires)],
        h("div.columns", {},
          h("section", {}, h("h2", {}, "Fires next"),
            warnings.map((text) => h("p.wait", {}, text)),
            h("ol.fires", {}, fires.filter(isToCome).slice(0, LISTED).map((fire) => fireLine(fire, zone, away(fire.time)))),
            !fires.length && !warnings.length && h("p", {}, schedule.state === "PAUSED" ? "Not while it is paused." : "Never.")),
          changes.draw(schedule),
          h("section", {}, h("h2", {}, "What it does"), h("pre", { tabindex: 0 }, words.target), h("p", {}, words.circumstances?.join(", ")), values(schedule.target),
            h("p.soft", {}, outcomes(status))),
          h("section", {}, h("h2", {}, "Settings"), h("dl", {}, words.settings?.map(({ label, text }) => [h("dt", {}, label), h("dd", {}, text)])))),
      ];
    },
  };
}

/** @param {string} name @param {{ summary?: string }} counts */
const items = (name, { summary }) => h("section.items", {},
  h("h2", {}, "Its items", h("a.aside", { href: withQuery("#/schedules", { filter: `${short(name)}@` }) }, "All items"), h("a.aside", { href: runsOf(name) }, "All runs")),
  h("p.sentence", {}, summary));

/** The address of a schedule's runs. @param {string} name @param {string[]} [states] */
const runsOf = (name, states) => withQuery("#/runs", { schedule: short(name), state: states?.join().toLowerCase() });

/** Open while the node names this run in a cause, and else folded away. @param {Run} run @param {Attention} attention */
function lastFailure(run, { concerns = [] }) {
  const lines = plainText(textIn(run, "output_tail")).trimEnd().split("\n").slice(-LINES).map((line) => (line.length > 300 ? `${line.slice(0, 300)} […]` : line)).join("\n");
  const isOpen = concerns.some(({ runs = [], cause }) => runs.includes(run.name) || cause === "FAILING" || cause === "PAUSED_BY_FAILURES");
  return h("details.fold.failure", { open: isOpen, "data-key": `failure ${isOpen}` },
    h("summary", {}, h("b", {}, "Last failure"), h("span", {}, moment(run.nominal_time)), badge(run.state), h("bdi.soft", {}, why(run))),
    lines ? h("pre", { tabindex: 0 }, lines) : h("p.soft", {}, run.output_note ?? "It printed nothing."),
    h("p", {}, h("a", { href: link(run.name) }, "Open this run")));
}

/** @param {Refused} error */
const unlessDeleted = (error) => (error.code === 404 ? {} : Promise.reject(error));

/** @param {NonNullable<Schedule["status"]>} status */
const outcomes = ({ succeeded_count: well = 0, unsuccessful_count: others = 0 }) =>
  (well + others ? `${count(well, "run")} succeeded, ${others.toLocaleString("en")} did not` : "no run has ended yet");

/** @param {Schedule} schedule */
const buttons = (schedule) => h("div.do", {},
  may("EDIT", schedule.name) && h("a.button", { href: `${link(schedule.name.split("@")[0])}/edit` }, "Change"),
  h("button", { onclick: () => about(schedule.name, trigger) }, "Run now…"),
  !schedule.status?.items &&
  h("button", { onclick: () => about(schedule.name, backfill) }, "Backfill…"),
  h("button", { onclick: () => pause(schedule) }, "Pause…"),
  schedule.state === "PAUSED" && h("button", { onclick: () => resume([schedule]) }, "Resume…"));

/** The reasons for which it does not fire, or fires more. @param {Schedule} schedule @param {Backfill[]} backfills */
function notices(schedule, backfills) {
  return [
    stops(schedule),
    schedule.state === "COMPLETED" && h("p.notice", {}, h("b", {}, "Completed. "), "No instant is left, so it runs only by hand."),
    backfills.map(backfillNotice),
  ];
}

/** The values that a target carries. Its words only name them. @param {Target} target */
function values({ command, http, container, handler }) {
  const rows = [
    ...Object.entries((command ?? container?.command)?.environment ?? {}),
    ...Object.entries(http?.headers ?? {}),
    ["body", textIn(http, "body")],
    ["payload", textIn(handler, "payload")],
  ];
  const given = rows.filter(([, value]) => value);
  return given.length > 0 && h("dl", {}, given.map(([key, value]) => [h("dt", {}, key), h("dd", { dir: "auto" }, value)]));
}
