// The chain of a schedule at one instant: a box for each schedule, and an edge for each link.

import { withQuery } from "./api.js";
import { h } from "./dom.js";
import { ONE_LINE, layout } from "./layout.js";
import { LOOKS, instantChooser, itemsInWords, own, workBadge } from "./overview.js";
import { icon } from "./parts.js";
import { capital, link, millis, span } from "./words.js";
import { day, timeOfDay, when } from "./zone.js";

/** @import { Box, Edge } from "./layout.js" */
/** @import { Source } from "./overview.js" */
/** @import { Overview_Link as Link, Overview_Member as Member, Schedule } from "./types" */

/** The kinds of edges. Later ones are drawn over earlier ones. */
const KINDS = { unused: "Not checked", met: "Met", awaited: "Awaited" };
/** Schedules that are in sight without scrolling, on a phone too. */
const IN_SIGHT = 7;
/** The radius of a lane's corners, and the straight piece before a tip, in points. */
const BEND = 8;

/** Without an overview, a schedule still knows its neighbours. @param {Schedule} schedule @param {Source} source @returns {Member[]} */
export function membersOf({ name, after = [], status }, { answer }) {
  if (answer) return answer.members ?? [];
  const parent = name.slice(0, -own(name).length);
  return [
    { work: { schedule: name }, links: after.map(({ schedule }) => ({ upstream: parent + schedule })) },
    ...after.map(({ schedule }) => ({ work: { schedule: parent + schedule } })),
    ...(status?.dependents ?? []).map((other) => ({ work: { schedule: parent + other }, links: [{ upstream: name }] })),
  ];
}

/** Returns the function that draws the chain. The page's own schedule is its first member. @param {Source} source @param {() => void} redraw */
export function chainPanel(source, redraw) {
  let width = 0;
  let traced = "";
  let isRevealed = false;
  const observer = new ResizeObserver(() => requestAnimationFrame(measure));
  /** @type {Element | null} */
  let observed = null;
  function measure() {
    if (!observed?.isConnected || observed.clientWidth === width) return;
    width = observed.clientWidth;
    redraw();
  }
  function observe() {
    const shown = document.querySelector(".chain .graph");
    const current = shown?.querySelector("[aria-current]");
    if (current && source.answer && !isRevealed) {
      reveal(current);
      isRevealed = true;
    }
    if (shown === observed) return;
    observer.disconnect();
    observed = shown;
    if (shown) observer.observe(shown);
    measure();
  }
  const onpointermove = (/** @type {PointerEvent} */ { target }) => {
    const name = /** @type {Element} */ (target).closest(".node")?.getAttribute("data-key") ?? "";
    if (name === traced) return;
    traced = name;
    redraw();
  };
  return (/** @type {Member[]} */ members) => {
    // The width is known once the panel is in the document.
    queueMicrotask(observe);
    return h("section.card.panel.chain", { "data-key": "chain" },
      h("header", {}, h("h2", {}, "Chain"), instantChooser(source), source.answer?.time && legend(members)),
      h("div.canvas", { onpointermove }, h("div.graph", {}, width > 0 && graph(members, width, traced, source))),
      members.length > IN_SIGHT && source.answer && summary(members),
      source.answer?.partial && h("footer", {}, `These are the nearest ${members.length} schedules of a larger chain.`),
      source.trouble && h("footer", {}, `Only the direct links are shown: ${source.trouble}`));
  };
}

/** Scrolls a box to the middle of the canvas, and leaves the page where it is. @param {Element} box */
function reveal(box) {
  const canvas = /** @type {Element} */ (box.closest(".canvas"));
  canvas.scrollTop = Number(box.parentElement?.getAttribute("y")) + box.clientHeight - canvas.clientHeight / 2;
}

/** Counts a long chain by state. Each count leads to the first such schedule. @param {Member[]} members */
function summary(members) {
  const buttons = Object.entries(LOOKS).map(([state, { tone, shape, word }]) => {
    const { length } = members.filter(({ work }) => work?.state === state);
    const onclick = () => /** @type {HTMLElement | null} */ (document.querySelector(`.node[data-state=${state}]`))?.focus();
    return length > 0 && h("button.quiet", { onclick }, icon(shape, tone), word, h("b", {}, length));
  });
  return h("footer", {}, `${members.length} schedules`, h("div.row.end", {}, buttons));
}

/** @param {Link} [link] */
function kindOf({ met, awaited } = {}) {
  if (awaited) return "awaited";
  return met ? "met" : "unused";
}

/** @param {Member[]} members */
function legend(members) {
  /** @type {string[]} */
  const used = members.flatMap(({ links = [] }) => links.map(kindOf));
  return h("p.legend.end", {}, Object.entries(KINDS).filter(([kind]) => used.includes(kind)).map(([kind, word]) =>
    h("span", {}, h("svg.edges", { width: 20, height: 8, "aria-hidden": "true" }, h(`path.${kind}`, { d: "M0 4h20" })), word)));
}

/** @param {Member[]} members @param {number} width @param {string} traced - The box under the pointer. @param {Source} source */
function graph(members, width, traced, { question }) {
  const byName = new Map(members.map((member) => [own(member.work?.schedule), member]));
  const vertices = [...byName].map(([name, { links = [] }]) => ({ name, after: links.map((one) => own(one.upstream)) }));
  const { boxes, edges, height, isAcross } = layout(vertices, width);
  const linkOf = (/** @type {Edge} */ { from, to }) => byName.get(to)?.links?.find((one) => own(one.upstream) === from);
  const lines = Object.keys(KINDS).map((kind) => edges.filter((edge) => kindOf(linkOf(edge)) === kind).map((edge) =>
    h("g", { class: traced && traced !== edge.from && traced !== edge.to && "is-faint" },
      h(`path.edge.${kind}`, { d: isAcross ? curve(edge.points) : lane(edge.points) }),
      h(`path.tip.${kind}`, { d: tip(edge.points) }))));
  return h("svg", { width, height },
    boxes.map((box) => node(box, byName.get(box.name) ?? {}, byName.get(box.name) === members[0], Boolean(question.time))),
    h("g.edges", { "aria-hidden": "true" }, lines));
}

/** @param {number[][]} points */
function curve(points) {
  const pieces = points.slice(1).map(([x, y], index) => {
    const [fromX, fromY] = points[index];
    const half = (fromX + x - BEND) / 2;
    return `C${half} ${fromY} ${half} ${y} ${x - BEND} ${y}H${x}`;
  });
  return `M${points[0]}${pieces.join("")}`;
}

/** @param {number[][]} points */
function lane(points) {
  if (points.length === 2) return `M${points.join("L")}`;
  const [[x, exit], [side], [, entry]] = points;
  return `M${x} ${exit}H${side + BEND}q${-BEND} 0 ${-BEND} ${BEND}V${entry - BEND}q0 ${BEND} ${BEND} ${BEND}H${x}`;
}

/** @param {number[][]} points */
function tip(points) {
  const [[before], [x, y]] = points.slice(-2);
  return before === x ? `M${x - 4} ${y - 6}l4 5 4-5` : `M${x - 6} ${y - 4}l5 4-5 4`;
}

/** @param {Box} box @param {Member} member @param {boolean} isCurrent @param {boolean} keepsInstant */
function node({ name, ...place }, member, isCurrent, keepsInstant) {
  const { work = {}, links = [] } = member;
  const isLow = place.width >= ONE_LINE;
  const note = noteOf(member, isLow);
  const inputs = links.map((one) => `After ${linkInWords(one)} (${KINDS[kindOf(one)].toLowerCase()})`);
  return h("foreignObject", { ...place, "data-key": name },
    h(`a.card.node.${LOOKS[work.state ?? "NO_RUN"].tone}${isLow ? ".is-low" : ""}`, {
      href: isCurrent && work.run ? link(work.run) : withQuery(link(work.schedule ?? ""), { at: keepsInstant && work.time }),
      title: [name, note, ...inputs].filter(Boolean).join("\n"),
      "aria-current": isCurrent && "true",
      "data-key": name,
      "data-state": work.state,
    }, h("b", {}, name), workBadge(work), note && h("small", {}, note)));
}

/** @param {Link} link */
const linkInWords = ({ upstream, condition }) => (condition ? `${own(upstream)} has ${condition}` : own(upstream));

/** @param {Member} member @param {boolean} namesAll - There is room for all links, whose starts may be out of sight. */
function noteOf({ work = {}, links = [], usual_duration: usual }, namesAll) {
  const awaited = links.filter((one) => one.awaited).map((one) => own(one.awaited));
  const parts = [];
  if (awaited.length > 2) parts.push(`for ${awaited[0]} and ${awaited.length - 1} more`);
  else if (awaited.length) parts.push(`for ${awaited.join(" and ")}`);
  else if (work.item_counts) parts.push(itemsInWords(work));
  else if (work.end_time && day(work.end_time) === day(work.time ?? 0)) parts.push(`ended at ${timeOfDay(work.end_time)}`);
  else if (work.end_time) parts.push(`ended ${when(work.end_time).replace("Today", "today")}`);
  const named = links.filter((one) => namesAll || one.condition);
  if (named.length) parts.push(`after ${named.map(linkInWords).join(", ")}`);
  if (usual && !work.end_time) parts.push(`usually ${span(millis(usual))}`);
  return capital(parts.join(" · "));
}
