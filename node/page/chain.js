// The chain of a schedule: those that it waits for and those that wait for it, in the order in which they run.

import { read, readSchedules } from "./api.js";
import { h } from "./dom.js";
import { badge } from "./strip.js";
import { link } from "./words.js";

/** @import { Run, Schedule } from "./types" */
/** @typedef {{ schedule: Schedule, newest?: Run }} Member */

/** Schedules that are drawn on each side. */
const SIDE_MAX = 20;

const own = (/** @type {Schedule} */ { name }) => name.slice(name.lastIndexOf("/") + 1);
const named = (/** @type {Schedule} */ { after = [] }) => after.map(({ schedule }) => schedule);

/** The nearest schedules in one direction. @param {Schedule} start @param {(one: Schedule) => string[]} next */
async function side(start, next) {
  const parent = start.name.slice(0, -own(start).length);
  /** @type {Schedule[]} */
  const found = [];
  for (let last = [start]; last.length; found.push(...last)) {
    const names = [...new Set(last.flatMap(next))].filter((name) => !found.some((one) => own(one) === name));
    last = await readSchedules(names.slice(0, SIDE_MAX - found.length).map((name) => parent + name), { with_words: true });
  }
  return found;
}

/** Empty for a schedule that is in no chain. @param {Schedule} schedule @returns {Promise<Member[]>} */
export async function readChain(schedule) {
  const others = (await Promise.all([side(schedule, named), side(schedule, ({ status }) => status?.dependents ?? [])])).flat();
  const member = async (/** @type {Schedule} */ one) =>
    ({ schedule: one, newest: (await read(`v1/${one.name}/runs`, { page_size: 1 }).catch(() => ({}))).runs?.[0] });
  return others.length ? Promise.all([schedule, ...others].map(member)) : [];
}

/** One column for each step. @param {Member[]} members - The schedule of the page comes first. */
export function chain(members) {
  const steps = [];
  for (let left = members; left.length;) {
    const waiting = left.filter(({ schedule }) => left.some((other) => named(schedule).includes(own(other.schedule))));
    // Reads before and after an edit may show a circle.
    const later = waiting.length < left.length ? waiting : [];
    steps.push(left.filter((one) => !later.includes(one)));
    left = later;
  }
  const box = (/** @type {Member} */ member) => h("div", { "aria-current": member === members[0] && "true" },
    h("a", { href: link(member.schedule.name) }, own(member.schedule)),
    h("span.soft", {}, member.schedule.status?.words?.timing),
    member.schedule.status?.items?.summary ?? (member.newest && h("a", { href: link(member.newest.name) }, badge(member.newest.state))));
  return members.length > 0 && h("section.chain", {}, h("h2", {}, "Its chain"), h("ol", {}, steps.map((step) => h("li", {}, step.map(box)))));
}
