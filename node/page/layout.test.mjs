import assert from "node:assert/strict";
import { test } from "node:test";

import { layout } from "./layout.js";

const chain = (length, after) =>
  Array.from({ length }, (_, index) => ({ name: `s${index}`, after: [...new Set(after(index))].map((other) => `s${other}`) }));
const tangle = (length, seed) => chain(length, (index) => (index ? [(seed * 7919) % index, (seed * seed + 3) % index] : []));
const CLOSING = chain(5, (index) => [[], [], [0, 1], [1], [2, 3]][index]);
const SHAPES = [
  CLOSING,
  chain(60, (index) => (index ? [0] : [])),
  chain(60, (index) => (index ? [index - 1] : [])),
  chain(60, (index) => (index < 59 ? [] : [...Array(59).keys()])),
  chain(4, (index) => [...Array(index).keys()]),
  ...[5, 8, 12, 60].flatMap((length) => [1, 2, 3, 4, 5].map((seed) => tangle(length, seed))),
];

/** A curve stays inside the rectangle between its ends. */
const crosses = ([x1, y1], [x2, y2], { x, y, width, height }) =>
  Math.max(x1, x2) > x && Math.min(x1, x2) < x + width && Math.max(y1, y2) > y && Math.min(y1, y2) < y + height;
const touches = ([x, y], box) => crosses([x - 1, y - 1], [x + 1, y + 1], box);

function check(vertices, room) {
  const { boxes, edges, height } = layout(vertices, room);
  const links = vertices.flatMap(({ name, after }) => after.map((from) => `${from} ${name}`));
  assert.deepEqual(edges.map(({ from, to }) => `${from} ${to}`).sort(), links.sort());
  for (const box of boxes) {
    const corner = [box.x + box.width, box.y + box.height];
    assert.ok(box.width >= 200 && corner[0] <= room && corner[1] <= height);
    assert.deepEqual(boxes.filter((other) => crosses([box.x, box.y], corner, other)), [box]);
  }
  for (const { from, to, points } of edges) {
    assert.deepEqual([points[0], points.at(-1)].map((end) => boxes.find((box) => touches(end, box)).name), [from, to]);
    assert.ok(points.every(([x, y]) => x >= 0 && y >= 0 && y <= height));
    assert.ok(!points.slice(1).some((point, index) => boxes.some((box) => crosses(points[index], point, box))));
  }
}

test("each link has one edge that passes behind no box, and all fits the width (LAYOUT-1)", () => {
  for (const vertices of SHAPES) for (const room of [324, 950, 1500]) check(vertices, room);
});

test("a chain runs across where it fits, and downwards on a phone", () => {
  assert.deepEqual([950, 324].map((room) => layout(CLOSING, room).isAcross), [true, false]);
});

test("the picture is the same on the page of each member", () => {
  assert.deepEqual(layout([...CLOSING].reverse(), 950), layout(CLOSING, 950));
});

test("a cycle and a link to an absent schedule lose no box", () => {
  const { boxes, edges } = layout(chain(2, (index) => [1 - index, 9]), 950);
  assert.deepEqual([boxes.length, edges.length], [2, 1]);
});
