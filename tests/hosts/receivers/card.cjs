// card.cjs PARSER CARD: checks an Adaptive Card with Microsoft's parser, at the version that the card states.
const assert = require("node:assert/strict");

// The bundle is made for browsers.
globalThis.self = globalThis;
const { AdaptiveCard, SerializationContext, Version } = require(process.argv[2]);

const sent = JSON.parse(process.argv[3]);
const context = new SerializationContext(Version.parse(sent.version));
const card = new AdaptiveCard();
card.parse(sent, context);
assert.equal(context.eventCount, 0, context.getEventAt(0)?.message);
assert.deepEqual(card.validateProperties().validationEvents.map((event) => event.message), []);

// The parser silently drops unknown properties, so the card must survive a round trip. Values of enums have no case.
const normal = (json) => JSON.parse(JSON.stringify(json).toLowerCase(), (_, value) => (value === "default" ? undefined : value));
assert.deepEqual(normal(card.toJSON(context)), normal(sent));
