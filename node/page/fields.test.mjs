import assert from "node:assert/strict";
import { test } from "node:test";

import { SCHEDULE } from "./definition.js";
import { TYPES, differences, isWithin, keepKinds, merged } from "./fields.js";
import { ruleFrom } from "./timing.js";

const cron = (expression) => ({ cron: { expression } });
const STORED = {
  etag: "1", timing: { include: [cron("0 3 * * *"), cron("0 9 * * *")] }, target: { command: { shell: "a\nb", user: "pg" } },
  labels: { team: "ops" }, policies: { attempt_timeout: "3600s" },
};

test("lists and maps come back from their text as they were", () => {
  const values = ["", " a ", '"b"', '"', "c\nd", "e=f", "g, h", "\r"];
  assert.deepEqual(TYPES.lines.read(TYPES.lines.show(values)), values);
  const map = Object.fromEntries(values.map((value, index) => [`K${index}`, value]));
  assert.deepEqual(TYPES.pairs.read(TYPES.pairs.show(map)), map);
  assert.deepEqual(TYPES.numbers.read("1, -2 x"), [1, -2, "x"]);
});

test("an interval keeps its phase while its text is typed anew", () => {
  const stored = { interval: { every: "1h", phase: "17m" } };
  const rule = ["1", "2", "2h"].reduce((former, text) => ruleFrom(text, former, stored), stored);
  assert.deepEqual(rule, { interval: { every: "2h", phase: "17m" } });
});

test("a difference has the lines that go and come", () => {
  const changes = (edit) => differences(SCHEDULE, STORED, { ...STORED, ...edit }).map(Object.values);
  assert.deepEqual(changes({ etag: "2", policies: { attempt_timeout: "1h" } }), []);
  assert.deepEqual(changes({ timing: { include: [cron("0 4 * * *"), cron("0 9 * * *")] } }), [["Fires", ["0 3 * * *"], ["0 4 * * *"]]]);
  assert.deepEqual(changes({ target: { command: { shell: "b\na", user: "pg" } } }), [["Command", ["a", "b"], ["b", "a"]]]);
  assert.deepEqual(changes({ target: { http: { url: "http://a" } } }).map(([label]) => label), ["Runs", "Command", "User", "URL"]);
  const [every, delay] = [{ interval: { every: "60s" } }, { fixed_delay: { delay: "60s" } }].map((rule) => ({ timing: { include: [rule] } }));
  assert.equal(differences(SCHEDULE, every, delay).length, 1);
});

test("a difference of 500 items names only those that go and come", () => {
  const items = Array.from({ length: 500 }, (_, index) => `shard-${index}`);
  const change = (next) => differences(SCHEDULE, { each: { items } }, { each: { items: next } })[0];
  assert.deepEqual(change(items.toSpliced(17, 1, "a", "b")), { label: "Items", gone: ["shard-17"], come: ["a, b"] });
  assert.match(change([]).gone[0], /, shard-19 and 480 more$/);
  assert.deepEqual(change(items.toReversed()).come, ["the same names, listed differently"]);
});

test("a difference does not show a secret", () => {
  assert.doesNotMatch(JSON.stringify(differences([{ at: "key", label: "Key", isSecret: true }], { key: "***" }, { key: "hunter2" })), /hunter2/);
});

test("after a conflict both changes stay, and the draft wins where they meet", () => {
  const draft = { ...STORED, labels: {}, target: { command: { shell: "mine", user: "pg" } } };
  const newer = { ...STORED, etag: "2", labels: { team: "ops", tier: "1" }, target: { command: { shell: "theirs", user: "root" } }, pool: "gpu" };
  assert.deepEqual(merged(STORED, draft, newer), { ...newer, labels: { tier: "1" }, target: { command: { shell: "mine", user: "root" } } });

  const both = merged(STORED, draft, { ...newer, target: { http: { url: "http://a" } } });
  keepKinds(SCHEDULE, both, draft);
  assert.deepEqual(both.target, draft.target);
});

test("an error belongs to the field that it names, and to those around it", () => {
  const around = ["timing.include", "timing.include[1]", "timing.inc", "timing.include[10]", ""];
  assert.deepEqual(around.map((outer) => isWithin("timing.include[1].cron", outer)), [true, true, false, false, false]);
});
