// The places of a chain's schedules and the ways of its links, in points.
//
// A chain that fits runs across, with a column for each step. Any other runs downwards, with a row for each schedule
// and the links in lanes beside them, like the branches of a commit graph. So no chain is scaled or scrolled sideways.
//
// - LAYOUT-1: each link has one edge, and no edge passes behind a box.

/** @typedef {{ name: string, after: string[] }} Vertex */
/** @typedef {{ name: string, x: number, y: number, width: number, height: number }} Box */
/** @typedef {{ from: string, to: string, points: number[][] }} Edge */
/** @typedef {{ isAcross: boolean, height: number, boxes: Box[], edges: Edge[] }} Layout */

const ACROSS = { height: 64, gap: 16, widthMin: 200, widthMax: 280, spaceMin: 48, spaceMax: 112, rowsMax: 8 };
const DOWN = { height: 52, lowHeight: 36, widthMax: 960, gap: 14, lane: 16, entry: 18, port: 7, indent: 20 };
/** Least width of a box that has all its words in one line. */
export const ONE_LINE = 480;

/** @param {Vertex[]} vertices @param {number} width @returns {Layout} */
export function layout(vertices, width) {
  const sorted = inOrder(vertices);
  return across(sorted, width) ?? down(sorted, width);
}

/**
 * Puts each vertex behind those that it waits for, and near them. Drops links to absent vertices, and those that close a
 * cycle: an answer that was read during an edit may have one.
 *
 * @param {Vertex[]} vertices
 */
function inOrder(vertices) {
  const byName = [...vertices].sort((one, other) => one.name.localeCompare(other.name, "en", { numeric: true }));
  const awaited = new Set(vertices.flatMap(({ after }) => after));
  const ends = byName.filter(({ name }) => !awaited.has(name));
  const seen = new Set();
  /** @type {Map<string, Vertex>} */
  const placed = new Map();
  /** @param {Vertex} vertex */
  function place({ name, after }) {
    if (seen.has(name)) return;
    seen.add(name);
    byName.filter((other) => after.includes(other.name)).forEach(place);
    placed.set(name, { name, after: after.filter((other) => placed.has(other)) });
    ends.filter((end) => end.after.includes(name) && end.after.every((other) => placed.has(other))).forEach(place);
  }
  [...ends, ...byName].forEach(place);
  return [...placed.values()];
}

/**
 * A place in a column: a box, or the passage of an upstream schedule's edges to later columns.
 *
 * @typedef {Vertex & { y: number, height: number }} Slot
 */

/** @param {Vertex[]} sorted @returns {Slot[][]} */
function columnsOf(sorted) {
  /** @type {Slot[][]} */
  const columns = [];
  const ranks = new Map();
  for (const { name, after } of sorted) {
    const rank = Math.max(0, ...after.map((other) => ranks.get(other) + 1));
    ranks.set(name, rank);
    (columns[rank] ??= []).push({ name, after, y: 0, height: ACROSS.height });
    for (const other of after) {
      for (const column of columns.slice(ranks.get(other) + 1, rank)) {
        if (!column.some((slot) => slot.name === other)) column.push({ name: other, after: [other], y: 0, height: 0 });
      }
    }
  }
  columns.forEach((column, rank) => stack(column, columns[rank - 1] ?? []));
  return columns;
}

/** Orders a column by the places of its inputs, so that few edges cross. @param {Slot[]} column @param {Slot[]} before */
function stack(column, before) {
  const pull = (/** @type {Slot} */ { after }) =>
    before.filter(({ name }) => after.includes(name)).reduce((sum, slot) => sum + middle(slot) / after.length, 0);
  column.sort((one, other) => pull(one) - pull(other) || other.height - one.height);
  let y = 0;
  for (const slot of column) {
    slot.y = slot.height ? y : Math.max(y, pull(slot));
    y = slot.y + slot.height + ACROSS.gap;
  }
}

const middle = (/** @type {{ y: number, height: number }} */ { y, height }) => y + height / 2;

/** @param {Vertex[]} sorted @param {number} room @returns {Layout | undefined} Absent if it does not fit. */
function across(sorted, room) {
  const columns = columnsOf(sorted);
  const spaces = columns.length - 1;
  const spare = room - columns.length * ACROSS.widthMin;
  if (spare < spaces * ACROSS.spaceMin || columns.some(({ length }) => length > ACROSS.rowsMax)) return undefined;
  const space = Math.min(ACROSS.spaceMax, Math.max(ACROSS.spaceMin, Math.floor(spare / (spaces + 1))));
  const width = Math.min(ACROSS.widthMax, Math.floor((room - spaces * space) / columns.length));
  const left = (/** @type {number} */ rank) => rank * (width + space);

  /** The way from a box through its passages, up to a column. @param {string} name @param {number} end */
  const way = (name, end) => columns.slice(0, end).flatMap((column, rank) => {
    const slot = column.find((one) => one.name === name);
    if (!slot) return [];
    const exit = [left(rank) + width, middle(slot)];
    return slot.height ? [exit] : [[left(rank), slot.y], exit];
  });
  /** @type {Layout} */
  const found = { isAcross: true, height: 0, boxes: [], edges: [] };
  for (const [rank, column] of columns.entries()) {
    for (const slot of column) {
      const { name, after, y, height } = slot;
      found.height = Math.max(found.height, y + height);
      if (!height) continue;
      found.boxes.push({ name, x: left(rank), y, width, height });
      const inputs = (columns[rank - 1] ?? []).filter((one) => after.includes(one.name));
      for (const [index, port] of ports(slot, inputs).entries()) {
        const from = inputs[index].name;
        found.edges.push({ from, to: name, points: [...way(from, rank), [left(rank), port]] });
      }
    }
  }
  return found;
}

/** The heights at which edges enter a box. Of two, a level one stays straight. @param {Slot} slot @param {Slot[]} inputs */
function ports(slot, inputs) {
  const level = inputs.findIndex((input) => middle(input) === middle(slot));
  const centre = level >= 0 && inputs.length <= 2 ? level : (inputs.length - 1) / 2;
  const pitch = Math.min(ACROSS.gap, (slot.height - ACROSS.gap) / inputs.length);
  return inputs.map((_, index) => middle(slot) + (index - centre) * pitch);
}

/** The lane of each vertex whose edges pass other rows. Short ones lie nearest to the boxes. @param {Vertex[]} sorted */
function lanesOf(sorted) {
  const spans = sorted.map(({ name }, first) =>
    ({ name, first, last: sorted.findLastIndex(({ after }) => after.includes(name)) }));
  const long = spans.filter(({ first, last }) => last > first + 1);
  long.sort((one, other) => (one.last - one.first) - (other.last - other.first));
  /** @type {Map<string, number>} */
  const lanes = new Map();
  for (const { name, first, last } of long) {
    const taken = long.filter((other) => other.first < last && first < other.last).map((other) => lanes.get(other.name));
    let lane = 0;
    while (taken.includes(lane)) lane++;
    lanes.set(name, lane);
  }
  return lanes;
}

/** @param {Vertex[]} sorted @param {number} room @returns {Layout} */
function down(sorted, room) {
  const lanes = lanesOf(sorted);
  const outermost = Math.max(0, ...lanes.values());
  const pitch = Math.min(DOWN.lane, room / 4 / outermost);
  const x = lanes.size ? Math.ceil(DOWN.entry + outermost * pitch) : 0;
  const height = room - x >= ONE_LINE ? DOWN.lowHeight : DOWN.height;
  const width = Math.min(DOWN.widthMax, room - x);
  const boxes = sorted.map(({ name }, row) => ({ name, x, y: row * (height + DOWN.gap), width, height }));

  /** @param {Box} from @param {Box} to */
  function way(from, to) {
    const lane = lanes.get(from.name);
    if (lane === undefined) return [[x + DOWN.indent, from.y + height], [x + DOWN.indent, to.y]];
    const side = x - DOWN.entry - lane * pitch;
    const exit = middle(from) + DOWN.port;
    const entry = middle(to) - DOWN.port;
    return [[x, exit], [side, exit], [side, entry], [x, entry]];
  }
  const edges = sorted.flatMap(({ name, after }, row) => boxes.filter((box) => after.includes(box.name))
    .map((box) => ({ from: box.name, to: name, points: way(box, boxes[row]) })));
  return { isAcross: false, height: boxes.length * (height + DOWN.gap) - DOWN.gap, boxes, edges };
}
