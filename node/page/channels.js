// Channels: who is told, whether that works, and the form of a channel. The node never returns a secret.

import { Refused, change, isAdmin, may, read, readLatest, viewable, withQuery } from "./api.js";
import { about, ask } from "./dialogs.js";
import { h, withLinks } from "./dom.js";
import { TYPES } from "./fields.js";
import { formPage, nameField, split } from "./form.js";
import { badge, empty, icon, pageHead, scheduleName } from "./parts.js";
import { away, capital, count, exact, link, now } from "./words.js";

/** @import { Field } from "./fields.js" */
/** @import { Channel, Page, Shell } from "./types" */

const ROWS = 50;
/** Most namespaces of an account that one page reads. */
const NAMESPACES = 10;
const KEPT = "Secret parts show as ***. Leave them to keep them";

/** The result of the last test from this page, by channel. The node keeps only real deliveries. @type {Map<string, { time: string, delivered: boolean, answer: string }>} */
const tests = new Map();

const shortName = (/** @type {string} */ name) => name.replace("namespaces/", "").replace("/channels/", "/");
/** @param {string} kind @param {string} placeholder @returns {Field} */
const url = (kind, placeholder) => ({ at: `${kind}.url`, label: "URL", hint: KEPT, isSecret: true, attributes: { required: true, placeholder, class: "full" } });

/** @type {NonNullable<Field["kinds"]>} */
const RECEIVERS = {
  slack: ["Slack", [url("slack", "https://hooks.slack.com/services/…")]],
  teams: ["Microsoft Teams", [url("teams", "https://….environment.api.powerplatform.com/…")]],
  pagerduty: ["PagerDuty", [
    { at: "pagerduty.routing_key", label: "Routing key", hint: KEPT, isSecret: true, attributes: { required: true } },
    { at: "pagerduty.url", label: "URL", isSecret: true, attributes: { placeholder: "PagerDuty's default", class: "full" } },
  ]],
  mail: ["Mail", [{ at: "mail.to", label: "To", type: TYPES.words, attributes: { required: true, placeholder: "ops@example.org", class: "full" } }]],
  alertmanager: ["Alertmanager", [
    url("alertmanager", "http://alertmanager:9093"),
    { at: "alertmanager.peers", label: "Other peers", type: TYPES.words, attributes: { placeholder: "alertmanager-1:9093", class: "full" } },
  ]],
  webhook: ["Webhook", [url("webhook", "https://example.org/belfry"), { at: "webhook.signing_secret", label: "Signing secret", isSecret: true, keepsEmpty: true }]],
};
/** @type {Record<string, string>} */
const EVERY_RUN = {
  FAILED: "each run that fails", UNKNOWN: "each run with an unknown outcome", EXPIRED: "each run that expires", SLOW: "each slow run",
  SUCCEEDED: "each run that succeeds", OUTPUT: "each run with output",
};

/** @type {Field[]} */
const CHANNEL = [
  { heading: "Where it sends", label: "Receiver", kinds: RECEIVERS },
  { heading: "What it sends", at: "selector", label: "Only schedules with the labels", attributes: { placeholder: "team=billing,tier!=test" } },
  { at: "remind", label: "Remind after", type: TYPES.duration, attributes: { placeholder: "never, or 4h" } },
  { at: "after_failures", label: "Failures in a row before a message", type: TYPES.number, attributes: { placeholder: "1" } },
  { at: "urgent_only", label: "Leave out what can wait until morning", type: TYPES.flag },
  { at: "cluster", label: "Include cluster problems, such as a node that is down", type: TYPES.flag, when: isAdmin },
  { at: "all_namespaces", label: "Include all namespaces and the cluster (cannot be changed later)", type: TYPES.flag, when: isAdmin },
  { at: "every_run", label: "Also send a message for", flags: EVERY_RUN },
  { at: "every_pause", label: "Also send a message when a schedule is paused", type: TYPES.flag },
  { at: "description", label: "Description", attributes: { class: "full" } },
];

/** The API judges again. @param {Channel} channel */
const mayChange = ({ name, cluster, all_namespaces: isForAll }) => may("EDIT", name) && (!(cluster || isForAll) || isAdmin());

/** @param {Shell} shell @returns {Page} */
export function channelsPage({ query }) {
  /** @type {Channel[]} */
  let channels = [];
  let next = "";
  return {
    title: "Channels",
    every: 5_000,
    async load() {
      const all = viewable();
      let [place, token = ""] = query.get("from")?.split(/\/(.*)/) ?? [all[0]];
      /** @type {Channel[]} */
      const found = [];
      for (let pages = 0; all.includes(place) && pages < NAMESPACES && found.length < ROWS; pages++) {
        const page = await read(`v1/namespaces/${place}/channels`, { page_size: ROWS - found.length, page_token: token });
        found.push(...page.channels ?? []);
        token = page.next_page_token ?? "";
        if (!token) place = all[all.indexOf(place) + 1];
      }
      [channels, next] = [found, all.includes(place) ? `${place}/${token}` : ""];
    },
    draw: () => [
      pageHead("Channels", "A channel sends a message when something needs attention, and another when it is over.",
        may("EDIT") && h("a.button.solid", { href: "#/channels/new" }, icon("plus"), "New channel")),
      channels.length ? channels.map(card) : noChannel(Boolean(next) || query.has("from")),
      h("div.row", {},
        query.has("from") && h("a.button", { href: "#/channels" }, "First page"),
        next && h("a.button", { href: withQuery("#/channels", { from: next }) }, "Next page")),
    ],
  };
}

/** @param {boolean} hasOtherPages */
function noChannel(hasOtherPages) {
  if (hasOtherPages) return empty("channels", "There is no channel on this page");
  return empty("channels", "There is no channel yet",
    "Belfry can report to Slack, Microsoft Teams, PagerDuty, Alertmanager, a webhook, or by mail.");
}

/** @param {Channel} channel */
function card(channel) {
  const { name, description, status = {} } = channel;
  const { last_delivery_time: delivered, last_error: error, last_error_time: failed, incidents = [], pending_count: pending } = status;
  const kind = Object.keys(RECEIVERS).find((key) => key in channel) ?? "";
  const receiver = /** @type {Record<string, any>} */ (channel)[kind] ?? {};
  const isFailing = failed && !(Date.parse(delivered ?? "") >= Date.parse(failed));
  const ago = (/** @type {string} */ time) => h("time", { datetime: time }, away(time));
  const working = delivered ? badge("ok", "Delivers") : badge("idle", "No alert sent yet", "out");
  const test = tests.get(name);
  const hasFailedTest = test && !test.delivered && !(Date.parse(delivered ?? "") >= Date.parse(test.time));
  const addresses = receiver.to ?? [receiver.url, ...receiver.peers ?? []];
  return h("article.card.panel.channel", { "data-key": name },
    h("header", {},
      h("h2", {}, scheduleName(shortName(name))), isFailing || hasFailedTest ? badge("bad", "Failing") : working,
      mayChange(channel) && h("div.row.end", {},
        h("button.quiet", { onclick: () => remove(channel) }, "Delete…"),
        h("a.button.quiet", { href: `${link(name)}/edit` }, "Change"),
        h("button.primary", { onclick: () => testChannel(name) }, "Test…"))),
    h("dl", {},
      description && [h("dt", {}, "About"), h("dd", { dir: "auto" }, withLinks(description))],
      h("dt", {}, "Receiver"), h("dd", {}, RECEIVERS[kind]?.[0], " ", h("code.soft", {}, addresses.join(", "))),
      h("dt", {}, "Sends"), h("dd", {}, sends(channel, name.split("/")[1])),
      h("dt", {}, "Last delivery"), h("dd", {}, delivered ? ago(delivered) : "none yet", pending && ` · ${count(pending, "message waits", "messages wait")}`),
      test && [h("dt", {}, "Your test"), h("dd", {}, test.delivered ? "delivered " : "not delivered ", ago(test.time), ": ", h("samp", {}, test.answer))],
      failed && [h("dt", {}, "Last error"),
        h("dd", {}, h(isFailing ? "pre.error.bad" : "pre.error.idle", {}, h("b", {}, ago(failed)), " ", h("samp", {}, error)))],
      incidents.length > 0 && [h("dt", {}, "Open"), h("dd", {}, incidents.slice(0, 5).map(({ text, delivery_time: sent }) => h("p", {}, text, !sent && h("span.soft", {}, " · not sent yet"))),
        incidents.length > 5 && h("p.soft", {}, `and ${incidents.length - 5} more`))]));
}

/** The occasions for a message, in words. @param {Channel} channel @param {string} namespace */
function sends(channel, namespace) {
  const { selector, urgent_only: isUrgent, remind, every_run: runs = [], cluster } = channel;
  const told = [isUrgent ? "urgent problems" : "all problems", selector && `of schedules with ${selector}`,
    channel.all_namespaces ? "in all namespaces" : `in the namespace ${namespace}`,
    (cluster || channel.all_namespaces) && "and of the cluster"].filter(Boolean).join(" ");
  const tolerance = (channel.after_failures ?? 0) > 1 && `after ${channel.after_failures} failures in a row`;
  return capital([told, tolerance, ...runs.map((one) => EVERY_RUN[one] ?? one), channel.every_pause && "each pause",
    remind && `a reminder after ${exact(remind)}`].filter(Boolean).join(", "));
}

/** @param {string} name */
export const testChannel = (name) => ask({
  title: `Test ${shortName(name)}`,
  button: "Send a test message",
  isUnsigned: true,
  // The call has no request id.
  isRepeated: true,
  about: () => [h("p", {}, "The people behind this channel get a real message.")],
  async send() {
    const { delivered = false, answer = "" } = await change("POST", `v1/${name}:test`, {});
    tests.set(name, { time: new Date(now()).toISOString(), delivered, answer });
    if (!delivered) throw new Error(`Not delivered: ${answer}`);
    return [`Delivered: ${answer}`];
  },
});

/** @param {Channel} channel @returns {void} */
const remove = ({ name, etag, status: { incidents = [] } = {} }) => ask({
  title: `Delete ${shortName(name)}`,
  button: "Delete it",
  isGrave: true,
  isUnsigned: true,
  about: () => [h("p", {}, "It sends nothing more, and its secrets are gone.", incidents.length > 0 && ` Its receiver will not be notified of the end of ${count(incidents.length, "open incident")}.`)],
  again: () => about(name, remove),
  async send(_, request_id) {
    await change("DELETE", withQuery(`v1/${name}`, { etag, request_id }));
    return [`${shortName(name)} is deleted`];
  },
});

/** @param {Shell} shell @returns {Page} */
export function channelPage(shell) {
  const isNew = shell.path === "channels/new";
  const name = shell.path.replace(/\/edit$/, "");
  /** The request for which the name of a new channel was free. A second try may find its own channel. */
  let isFreeFor = "";
  return formPage(shell, {
    title: isNew ? "New channel" : `Change ${shortName(name)}`,
    back: "#/channels",
    isNew,
    isAllowed: may("EDIT", isNew ? undefined : name),
    fields: isNew ? [nameField("billing/oncall"), ...CHANNEL] : CHANNEL,
    read: async () => (isNew ? { slack: {} } : { ...await readLatest(`v1/${name}`), status: undefined }),
    async write(draft, _, query) {
      const path = isNew ? `v1/namespaces/${split(draft.name).join("/channels/")}` : `v1/${name}`;
      // The call creates or replaces.
      if (isNew && !(query.request_id && query.request_id === isFreeFor)) {
        const found = await readLatest(path).catch((error) => (error instanceof Refused && error.code < 500 ? undefined : Promise.reject(error)));
        if (found) throw new Refused({ code: 409, reason: "CHANNEL_EXISTS", message: "a channel with this name already exists" });
        isFreeFor = query.request_id ?? isFreeFor;
      }
      return change("PUT", withQuery(path, query), { ...draft, name: undefined });
    },
    async meaning(draft) {
      const namespace = isNew ? split(draft.name)[0] : name.split("/")[1];
      const watched = await read(`v1/namespaces/${draft.all_namespaces ? "-" : namespace}/schedules`, { page_size: 1 }).catch(() => undefined);
      return [h("h2", {}, "It sends"), h("p", {}, `${sends(draft, decodeURIComponent(namespace))}.`),
        watched && !watched.schedules && h("p.wait", {}, "There is no schedule there. A name such as billing/oncall watches the namespace billing.")];
    },
    done: (saved) => [shortName(saved.name), "#/channels"],
  });
}
