// A schedule: its figures, its troubles, its chain and items, its runs and coverage, its settings and its changes.

import { Refused, may, read, readLatest, readSchedules } from "./api.js";
import { backfill, backfillNotice } from "./backfills.js";
import { chainPanel, membersOf } from "./chain.js";
import { changesOf } from "./changes.js";
import { card, doubts, withCards } from "./concerns.js";
import { coveragePanel } from "./coverage.js";
import { about, deferred } from "./dialogs.js";
import { h, withLinks } from "./dom.js";
import { durations } from "./durations.js";
import { figures } from "./figures.js";
import { itemsPanel } from "./items.js";
import { plainText } from "./output.js";
import { overviewOf } from "./overview.js";
import { badge, panel, stateBadge } from "./parts.js";
import { pause, resume, stops } from "./pauses.js";
import { FAILURES, recentPanel, rowsOfInstants, rowsOfRuns } from "./recent.js";
import { repairsPanel } from "./repairs.js";
import { settingsPanel } from "./settings.js";
import { instants, largeStrip, legend } from "./strip.js";
import { fireLine, preview as previewOf } from "./timing.js";
import { away, capital, health, link, now, short, textIn, why } from "./words.js";
import { timingWithZone, when } from "./zone.js";

/** @import { Attention, Backfill, Coverage, Fire, Page, Preview, RepairStatus, Run, Schedule, Shell } from "./types" */

const trigger = deferred(async () => (await import("./run-dialogs.js")).trigger);
const remove = deferred(async () => (await import("./deletion.js")).remove);

const RUNS = 100;
/** Instants to come that the list has. */
const LISTED = 5;
/** Lines of the last failure's output. */
const LINES = 6;
/** Milliseconds for which changed rows are gathered. A backfill changes dozens in a second. */
const GATHERED = 200;

/** @param {Shell} shell @returns {Page} */
export function schedulePage(shell) {
  const { path: name, redraw } = shell;
  /** Absent: it was deleted. @type {Schedule | undefined} */
  let schedule;
  /** @type {Run[]} */
  let runs = [];
  /** @type {Backfill[]} */
  let backfills = [];
  /** @type {RepairStatus[]} */
  let repairs = [];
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
  const overview = overviewOf(shell);
  const chain = chainPanel(overview, redraw);
  const settings = settingsPanel(redraw);
  const changes = changesOf(name, redraw);

  /** The timing in words, and its next instants by its own clocks. */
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
    const bars = runs.length + fires.filter((fire) => !isToCome(fire)).length > 0 &&
      h("div.pad", {}, largeStrip(all, chosen, choose), legend());
    return [recentPanel(name, schedule, rowsOfRuns(runs), bars), durations(runs, schedule, chosen, choose)];
  };

  /** The runs and the coverage of a schedule with items are those of its items. @param {Schedule} schedule @param {boolean} hasChain */
  const work = (schedule, hasChain) => {
    if (!schedule.status?.items) {
      const fires = firesOf(schedule, preview);
      const [recent, chart] = history(fires);
      return [recent, h("div.stack.charts", { "data-key": "charts" }, chart, coveragePanel(name, coverage, runs, preview.fires ?? fires))];
    }
    const recent = overview.answer?.recent;
    const rows = recent ? rowsOfInstants(recent) : rowsOfRuns(runs);
    return [itemsPanel(schedule, overview, !hasChain), recentPanel(name, schedule, rows)];
  };

  return {
    title: short(name),
    every: 8_000,
    async load() {
      // The page does not wait for it: it may have to read thousands of items.
      if (!overview.isLoading()) overview.load();
      const [[one], rows, open, judged] = await Promise.all([
        readSchedules([name], { with_words: true, recent_count: RUNS }),
        read(`v1/${name}/runs`, { page_size: RUNS }),
        read(`v1/${name}/backfills`).catch(() => ({})),
        readLatest(`v1/${name}:attention`).catch(unlessDeleted),
      ]);
      if (!one && !rows.runs) throw new Refused({ code: 404, message: `There is no schedule ${short(name)}.` });
      // The coverage reaches back as far as the bars do, and to the oldest owed period.
      const starts = [rows.runs?.at(-1)?.window_start_time, one?.status?.oldest_owed_time].flatMap((time) => (time ? Date.parse(time) : []));
      const from = rows.next_page_token && new Date(Math.min(now(), ...starts) - 1).toISOString();
      coverage = await read(`v1/${name}:coverage`, { from_time: from }).catch(unlessDeleted);
      [schedule, runs, attention] = [one, rows.runs ?? [], judged];
      revision ||= rows.revision ?? 0;
      const own = (open.backfills ?? []).filter((/** @type {Backfill} */ { state }) => state === "RUNNING" || state === "PAUSED");
      [repairs, backfills] = [one ? await repairsOf(one, own) : [], own];
      await Promise.all([changes.load(one), one && describe(one), one && findFailure(one)]);
    },
    stream: () => ({ path: `v1/${name}/runs:watch`, revision, receive }),
    draw() {
      const edits = h("div.card.edits", { "data-key": "edits" }, changes.draw(schedule));
      if (!schedule) {
        const notice = h("p.notice", {}, h("b", {}, "Deleted. "), "The ledger keeps its runs for a while.");
        return [title(name), notice, history([]), edits];
      }
      const members = membersOf(schedule, overview);
      const hasChain = members.length > 1;
      return [
        head(schedule),
        h("div.stack.opening", { "data-key": "opening" },
          figures(schedule, overview.answer),
          notices(schedule, backfills, repairs),
          doubts(attention),
          withCards(attention.concerns ?? []).map((concern) => card(concern, { here: name, deadline: overview.answer?.next_deadline }))),
        hasChain && chain(members),
        h("div.split", { "data-key": "columns" },
          h("div.stack", {}, work(schedule, hasChain), failure && lastFailure(failure, attention), edits),
          h("div.stack", {}, settings(schedule, overview.answer), upcoming(schedule, preview))),
      ];
    },
  };
}

/** The namespace and the schedule of an item lead to their pages. @param {string} name */
function title(name) {
  const [namespace, own, item] = short(name).split(/[/@]/);
  return h("h1", {}, h("a.soft", { href: `#/schedules?filter=${namespace}/` }, namespace, "/"),
    item ? [h("a", { href: link(name.split("@")[0]) }, own), `@${item}`] : own);
}

/** @param {Schedule} schedule */
const head = (schedule) => h("div.head", {},
  h("div.title", {},
    h("div.row", {}, title(schedule.name), health(schedule).map((word) => badge(...word))),
    schedule.description && h("p.sentence", { dir: "auto" }, withLinks(schedule.description)),
    h("p.sentence", {}, `${capital(timingWithZone(schedule))}.`)),
  may("RUN", schedule.name) && buttons(schedule));

const isToCome = (/** @type {Fire} */ { time }) => Date.parse(time) > now();

/** @param {Schedule} schedule @param {Preview} preview @returns {Fire[]} */
function firesOf({ state, status, max_runs: most }, preview) {
  if (state !== "ACTIVE") return [];
  const next = (status?.next_times ?? []).map((time) => ({ time }));
  // The preview knows only the timing.
  if (most) return next;
  // Only the ledger knows which instants have come and have no row. They are the first of its next ones.
  return [...next.filter((fire) => !isToCome(fire)), ...(preview.fires ?? next).filter(isToCome)];
}

/** @param {Schedule} schedule @param {Preview} preview */
function upcoming(schedule, preview) {
  const { timing, state, status = {} } = schedule;
  const zone = status.leader_time_zone || timing.time_zone || "UTC";
  const fires = firesOf(schedule, preview);
  const warnings = [...new Set(preview.warnings ?? status.warnings)];
  return panel("Fires next", { kind: "next-fires" },
    h("div.pad", {},
      preview.description && h("p.soft", {}, preview.description),
      warnings.map((text) => h("p.wait", {}, text)),
      !fires.length && !warnings.length && h("p", {}, state === "PAUSED" ? "Not while it is paused." : "Never.")),
    h("ol.fires", {}, fires.filter(isToCome).slice(0, LISTED).map((fire) => fireLine(fire, zone, away(fire.time)))));
}

/** Open while the node names this run in a cause, and else folded away. @param {Run} run @param {Attention} attention */
function lastFailure(run, { concerns = [] }) {
  const lines = plainText(textIn(run, "output_tail")).trimEnd().split("\n").slice(-LINES).map((line) => (line.length > 300 ? `${line.slice(0, 300)} […]` : line)).join("\n");
  const isOpen = concerns.some(({ runs = [], cause }) => runs.includes(run.name) || cause === "FAILING" || cause === "PAUSED_BY_FAILURES");
  return h("details.card.failure", { open: isOpen, "data-key": `failure ${isOpen}` },
    h("summary", {}, h("b", {}, run.state === "UNKNOWN" ? "Run without a result" : "Last failure"), h("span", {}, when(run.nominal_time), run.item && `, ${run.item}`),
      stateBadge(run.state), h("bdi.soft", {}, why(run))),
    lines ? h("pre", { tabindex: 0 }, lines) : h("p.soft", {}, run.output_note ?? "It printed nothing."),
    h("p", {}, h("a.link", { href: link(run.name) }, "Open this run")));
}

/**
 * The open repairs that have work of a schedule or of its items. Without an answer their backfills stand in for them.
 *
 * @param {Schedule} schedule @param {Backfill[]} backfills - Its open ones. @returns {Promise<RepairStatus[]>}
 */
async function repairsOf({ name, status }, backfills) {
  if (!status?.items && !backfills.some((one) => one.repair_name)) return [];
  /** @type {{ repairs?: RepairStatus[] }} */
  const { repairs = [] } = await readLatest(`v1/${name.split("/schedules/")[0]}/repairs?only_open=true`).catch(() => ({}));
  return repairs.filter((repair) => backfills.some((one) => one.repair_name === repair.name) ||
    repair.parts?.some(({ schedule }) => schedule?.startsWith(`${name}@`)));
}

/** @param {Refused} error */
const unlessDeleted = (error) => (error.code === 404 ? {} : Promise.reject(error));

/** @param {Schedule} schedule */
const buttons = (schedule) => h("div.row", {},
  may("EDIT", schedule.name) && h("a.button", { href: `${link(schedule.name.split("@")[0])}/edit` }, "Change"),
  h("button", { onclick: () => about(schedule.name, trigger) }, "Run now…"),
  h("button", { onclick: () => about(schedule.name, backfill) }, "Backfill…"),
  h("button", { onclick: () => pause(schedule) }, "Pause…"),
  schedule.state === "PAUSED" && h("button", { onclick: () => resume([schedule]) }, "Resume…"),
  may("EDIT", schedule.name) && !schedule.name.includes("@") && h("button.quiet", { onclick: () => about(schedule.name, remove) }, "Delete…"));

/** The reasons for which it does not fire, or fires more. @param {Schedule} schedule @param {Backfill[]} backfills @param {RepairStatus[]} repairs */
function notices(schedule, backfills, repairs) {
  const { owner, retire_time: retired } = schedule.status?.ownership ?? {};
  return [
    stops(schedule),
    owner && !retired && h("p.soft", {}, `Declared by ${owner}. An edit lasts until its code changes that setting.`),
    retired && h("p.notice", {}, h("b", {}, "Retired. "), `${owner} no longer declares it. It is deleted after seven days, once nothing is open or owed.`),
    schedule.state === "COMPLETED" && !retired && !schedule.status?.by_hand &&
      h("p.notice", {}, h("b", {}, "Completed. "), "No instant is left, so it runs only by hand."),
    repairsPanel(repairs),
    // Only the notice of a backfill can resume it.
    backfills.filter(({ state, repair_name: name }) => state === "PAUSED" || !repairs.some((one) => one.name === name)).map(backfillNotice),
  ];
}
